package addon

import (
	"fmt"
	"strings"
	"testing"
)

func TestValuesFollowTheCluster(t *testing.T) {
	network, private := Facts{NetworkID: "7"}, Facts{NetworkID: "7", PrivateTargets: true}
	for _, tc := range []struct {
		name, version string
		facts         Facts
		path, want    string
	}{
		{"hccm", "", Facts{}, "args.controllers", "service-lb-controller"},
		{"hccm", "", Facts{Location: "hel1"}, "env", "map[HCLOUD_LOAD_BALANCERS_LOCATION:map[value:hel1]]"},
		{"hccm", "", network, "env.HCLOUD_NETWORK.value", "7"},
		{"hccm", "", network, "env.HCLOUD_NETWORK_ROUTES_ENABLED.value", "false"},
		{"hccm", "", network, "env.HCLOUD_LOAD_BALANCERS_USE_PRIVATE_IP", "<nil>"},
		{"hccm", "", private, "env.HCLOUD_LOAD_BALANCERS_USE_PRIVATE_IP.value", "true"},
		{"hccm", "1.31.0", private, "robot.enabled", "true"},
		{"hccm", "1.30.1", private, "robot.enabled", "false"},
		{"hccm", "", Facts{TokenRevision: "2"}, "podAnnotations.talos-manager/token-revision", "2"},
		{"hcloud-csi", "", Facts{TokenRevision: "2"}, "controller.podAnnotations.talos-manager/token-revision", "2"},
		{"hcloud-csi", "", Facts{}, "storageClasses", "defaultStorageClass:true"},
		{"hcloud-csi", "", Facts{HasDefaultClass: true}, "storageClasses", "defaultStorageClass:false"},
		{"metrics-server", "", Facts{}, "args", "--kubelet-insecure-tls"},
		{"metrics-server", "", Facts{SignedKubelets: true}, "args", "<nil>"},
		{"cilium", "", Facts{MTU: 1450}, "MTU", "1450"},
	} {
		b, _ := Lookup(tc.name)
		var got any = b.Values(tc.version, tc.facts)
		for key := range strings.SplitSeq(tc.path, ".") {
			got = got.(table)[key]
		}
		if !strings.Contains(fmt.Sprint(got), tc.want) {
			t.Errorf("%s %s with %+v: %s is %v, want %s", tc.name, tc.version, tc.facts, tc.path, got, tc.want)
		}
	}
}

func TestAKnownBugNamesTheVersionThatFixesIt(t *testing.T) {
	b, _ := Lookup("hccm")
	if got := fmt.Sprint(b.Warnings("1.30.0")); !strings.Contains(got, "upgrade to 1.30.1") {
		t.Errorf("1.30.0: %s", got)
	}
	if b.Warnings("1.30.1") != nil || b.Recommended("1.30.1") != b.Source.Version {
		t.Error("1.30.1 must get a recommendation, and no warning")
	}
	if b.Warnings("1.100.0") != nil || b.Recommended("1.100.0") != "" {
		t.Error("a newer version must get neither")
	}
}

func TestUnsupportedKubernetesIsAWarning(t *testing.T) {
	cilium, _ := Lookup("cilium")
	for versions, want := range map[[2]string]int{
		{"1.19.6", "v1.35.9"}: 0, {"1.19.6", "v1.36.0"}: 1, {"1.19.0", "1.37.0"}: 1, {"1.20.2", "v1.37.0"}: 0, {"", ""}: 0,
	} {
		if got := cilium.KubernetesWarnings(versions[0], versions[1]); len(got) != want {
			t.Errorf("%v: got %q", versions, got)
		}
	}
}

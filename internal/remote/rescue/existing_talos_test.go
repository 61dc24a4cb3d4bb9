package rescue

import (
	"maps"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
)

// stateConfigs returns configs from STATE in every format that Talos has written. They contain secrets that must not leave the machine.
func stateConfigs() map[string]string {
	return map[string]string{
		"v1alpha1": "version: v1alpha1\nmachine:\n    type: controlplane\n    token: SECRET\n    network:\n        hostname: old-1\ncluster:\n    id: b2xkIGNsdXN0ZXI=\n    secret: SECRET\n" +
			"    controlPlane:\n        endpoint: https://198.51.100.7:6443\n    clusterName: old\n",
		"v1alpha1, by a person": "machine:\n  token: SECRET\n  network:\n    hostname: old-1\n    interfaces: []\ncluster:\n  controlPlane:\n    endpoint: https://198.51.100.7:6443\n  clusterName: old\n  id: b2xkIGNsdXN0ZXI=\n",
		"1.12, a document for the name": "version: v1alpha1\nmachine:\n    token: SECRET\ncluster:\n    id: b2xkIGNsdXN0ZXI=\n    secret: SECRET\n    controlPlane:\n        endpoint: https://198.51.100.7:6443\n    clusterName: old\n" +
			"    discovery:\n        registries:\n            service:\n                endpoint: https://discovery.talos.dev/\n---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: off\nhostname: old-1\n",
		"1.14, documents": "version: v1alpha1\nmachine:\n    token: SECRET\n    ca:\n        key: SECRET\ncluster:\n    etcd:\n        ca:\n            key: SECRET\n---\napiVersion: v1alpha1\nkind: DiscoveryServiceConfig\n" +
			"name: default\nendpoint: https://discovery.talos.dev/\n---\napiVersion: v1alpha1\nkind: DiscoveryIdentityConfig\nclusterID: b2xkIGNsdXN0ZXI=\nclusterSecret: SECRET\n---\napiVersion: v1alpha1\n" +
			"kind: HostnameConfig\nauto: off\nhostname: old-1\n---\napiVersion: v1alpha1\nkind: KubeClusterConfig\nclusterName: old\nendpoint: https://198.51.100.7:6443\n---\napiVersion: v1alpha1\nkind: KubeNodeConfig\n",
	}
}

// runTalosProbe returns what facts.sh prints for a STATE partition with this config; "" means no config.
func runTalosProbe(t *testing.T, config string) string {
	t.Helper()
	tier.Integration(t, tier.Tools)
	script, err := Scripts.ReadFile("scripts/facts.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if config != "" {
		writeTestFile(t, dir+"/config.yaml", config)
	}
	c := exec.CommandContext(t.Context(), "bash", "-u", "-c", regexp.MustCompile(`(?ms)^talos\(\) \{$.*?^\}$`).FindString(string(script))+"\ntalos")
	c.Dir = dir
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// A config whose cluster cannot be read may belong to anyone. Only a Talos without a config belongs to no cluster.
func TestAConfigWithoutClusterNameDiffersFromNoConfig(t *testing.T) {
	for _, tc := range []struct {
		why, config string
		nameless    bool
	}{
		{"no config", "", false},
		{"a config of a form that is not known", "machine:\n    token: SECRET\ncluster: {clusterName: old}\n", true},
		{"a config of a worker", "cluster:\n    id: b2xkIGNsdXN0ZXI=\n", false},
		{"a config with the name alone", "cluster:\n    clusterName: old\n", false},
	} {
		st := storageInfo{talos: firstValues(parseDeviceBlocks("device=sda5\n"+runTalosProbe(t, tc.config), "device"))}
		d := fleet.Disk{Name: "sda", Partitions: []fleet.Partition{{Number: 5, Name: "sda5", Label: "STATE"}}}
		d.Talos = st.findExistingTalos(d)
		if only, reason := verdict.HoldsOnlyTalos(fleet.Facts{}, d, "old", "b2xkIGNsdXN0ZXI="); d.Talos.NoClusterName != tc.nameless || only == tc.nameless {
			t.Errorf("%s: %+v; only Talos: %v, %s", tc.why, d.Talos, only, reason)
		}
	}
}

// The cluster of a disk's Talos decides whether it may be overwritten without asking. This test uses the local bash and sed.
func TestTheClusterIsReadFromEveryConfigFormat(t *testing.T) {
	want := map[string]string{"config": "yes", "cluster": "old", "id": "b2xkIGNsdXN0ZXI=", "endpoint": "https://198.51.100.7:6443", "hostname": "old-1"}
	for name, config := range stateConfigs() {
		t.Run(name, func(t *testing.T) {
			out := runTalosProbe(t, config)
			found := firstValues(parseDeviceBlocks("device=x\n"+out, "device"))["x"]
			if !maps.Equal(found, want) {
				t.Errorf("it prints %v, not %v", found, want)
			}
			if strings.Contains(out, "SECRET") {
				t.Errorf("a secret leaves the machine:\n%s", out)
			}
		})
	}
}

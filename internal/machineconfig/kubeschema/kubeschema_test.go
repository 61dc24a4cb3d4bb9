package kubeschema

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
)

var update = flag.Bool("update", false, "write the faults in testdata/cases.txt anew")

func TestTheTableHasTheKubernetesOfTheNewestTalos(t *testing.T) {
	want := imageMinor(constants.DefaultKubernetesVersion)
	if loadFieldTable().newest != want || imageMinor(strings.TrimSpace(gendata.VersionTag))+talosToKubeMinorOffset != want {
		t.Errorf("Talos %s has Kubernetes 1.%d, the table ends with 1.%d: see docs/development/how-to-add/talos-version.md", gendata.VersionTag, want, loadFieldTable().newest)
	}
}

// caseTemplates embed the YAML of a case in a config. The first word of the case selects one.
var caseTemplates = map[string]string{
	"kubelet":     "machine: {type: worker, kubelet: {image: 'kubelet:%s', extraConfig: %s}}",
	"arguments":   "machine: {type: worker, kubelet: {image: 'kubelet:%s', %s}}",
	"withswap":    "machine: {type: worker, kubelet: {image: 'kubelet:%s', extraConfig: %s}}\n---\n{apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a}",
	"credentials": "machine: {type: worker, kubelet: {image: 'kubelet:%s', credentialProviderConfig: %s}}",
	"pod":         "machine: {type: worker, kubelet: {image: 'kubelet:%s'}, pods: [%s]}",
	"scheduler":   "machine: {type: controlplane}\ncluster: {scheduler: {image: 'k8s/kube-scheduler:%s', config: %s}}",
	"ownimage":    "machine: {type: controlplane}\ncluster: {scheduler: {image: 'own/scheduler:%s', config: %s}}",
	"onworker":    "machine: {type: worker}\ncluster: {scheduler: {image: 'k8s/kube-scheduler:%s', config: %s}}",
	"audit":       "machine: {type: controlplane}\ncluster: {apiServer: {image: 'api:%s', auditPolicy: %s}}",
	"podsecurity": "machine: {type: controlplane}\ncluster: {apiServer: {image: 'api:%s', admissionControl: [{name: PodSecurity, configuration: %s}]}}",
	"webhook":     "machine: {type: controlplane}\ncluster: {apiServer: {image: 'api:%s', authorizationConfig: [{name: own, type: Webhook, webhook: %s}]}}",
	"proxy":       "machine: {type: controlplane}\ncluster: {}\n---\n{apiVersion: v1alpha1, kind: KubeProxyConfig, image: 'proxy:%s', config: %s}",
	"authentication": "machine: {type: controlplane}\ncluster: {}\n---\n{apiVersion: v1alpha1, kind: KubeAPIServerConfig, image: 'api:%s'}\n" +
		"---\n{apiVersion: v1alpha1, kind: KubeAuthenticationConfig, configuration: %s}",
}

// A case is a line "FORM[,TALOS[,KUBERNETES]] YAML", followed by its faults, indented.
func TestFaultsOfEachCase(t *testing.T) {
	const name = "testdata/cases.txt"
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}

	var got strings.Builder
	for line := range strings.Lines(string(want)) {
		if strings.HasPrefix(line, "\t") {
			continue
		}
		got.WriteString(line)
		head, yaml, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok || head == "#" {
			continue
		}

		words := strings.Split(head+",,", ",")
		c, err := configloader.NewFromBytes(fmt.Appendf(nil, "version: v1alpha1\n"+caseTemplates[words[0]], cmp.Or(words[2], "v1.37.1"), yaml))
		if err != nil {
			t.Fatalf("%s%v", line, err)
		}
		for _, f := range Check(c, cmp.Or(words[1], "v1.14.1")) {
			fmt.Fprintf(&got, "\t%s %s\n\t\t%s\n", map[bool]string{false: "error", true: "warning"}[f.Warning], f.Text, f.Hint)
		}
	}

	if *update {
		if err := os.WriteFile(name, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := gocmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("run with -update if this is right (-want +got):\n%s", diff)
	}
}

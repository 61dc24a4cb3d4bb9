package machineconfig

import (
	"bytes"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// After an upgrade, the newer Talos gets the same bytes as the older one, validated for the newer version.
func TestAnUpgradeKeepsTheFormOfConfigs(t *testing.T) {
	t.Parallel()
	versions := []string{"v1.10.5", "v1.11.6", "v1.12.4", "v1.13.9", "v1.14.1"}
	m := newRenderer()
	render := func(talos, form string, patches ...Patch) ([]byte, error) {
		in := newInput(t, talos, "v1.33.1", fleet.ControlPlane, patches...) // supported by all these Talos versions
		in.Form, in.InstallImage = form, "factory.talos.dev/metal-installer/abc:v1"
		return m.render(&in, Key{1})
	}
	for i, talos := range versions {
		for j, form := range versions {
			got, err := render(talos, form)
			if err != nil {
				t.Fatalf("Talos %s refuses the form of %s: %v", talos, form, err)
			}
			want, err := render(versions[min(i, j)], "")
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("Talos %s in the form of %s gets another config than %s, %v", talos, form, versions[min(i, j)], err)
			}
		}
	}

	section := Patch{"config prod", "machine: {kubelet: {extraArgs: {v: \"3\"}}}"}
	if _, err := render("v1.14.1", "v1.13.9", section); err != nil {
		t.Errorf("a patch of before is refused after the upgrade: %v", err)
	}
	document := Patch{"config prod", "apiVersion: v1alpha1\nkind: OOMConfig\ntriggerExpression: memory_full_avg10 > 12.0\n"}
	if _, err := render("v1.14.1", "v1.10.5", document); err != nil {
		t.Errorf("a document that the running Talos has is refused: %v", err)
	}
	if _, err := render("v1.10.5", "v1.10.5", document); err == nil || !strings.Contains(err.Error(), "OOMConfig") {
		t.Errorf("Talos 1.10 gets a document that it does not know: %v", err)
	}
}

// Guides use documents that the form of an upgraded cluster does not accept. The hint must point to the newer form, not to the
// document that the user just wrote.
func TestHintForNewerDocumentNamesTheNewerForm(t *testing.T) {
	t.Parallel()
	for document, older := range map[string]string{
		"kind: KubeProxyConfig\nenabled: false\n": "use cluster.proxy.disabled",
		"kind: KubeNetworkConfig\npodSubnets: [10.244.0.0/16]\nserviceSubnets: [10.96.0.0/12]\ndnsDomain: cluster.local\n": "use cluster.network.podSubnets",
		"kind: KubeFlannelCNIConfig\nbackendType: vxlan\nbackendPort: 4789\n":                                              "machine: or cluster:",
		"kind: DiscoveryServiceConfig\nname: own\nendpoint: https://discovery.example.org/\n":                              "use cluster.discovery.registries.service.endpoint",
		"kind: KubePrismConfig\nport: 7445\n":                                                                              "use machine.features.kubePrism.port",
		"kind: KubeClusterConfig\nclusterName: prod\nendpoint: https://203.0.113.8:6443\n":                                 "use cluster.clusterName",
		"kind: KubeletConfig\nextraArgs: {v: \"3\"}\n":                                                                     "use machine.kubelet.extraArgs",
	} {
		in := newInput(t, "v1.14.1", "v1.36.3", fleet.ControlPlane, Patch{`config prod, patch "all"`, "apiVersion: v1alpha1\n" + document})
		in.Form = "v1.13.9"
		expectError(t, document, in, "v1alpha1", "cluster update CLUSTER --config-version")
		expectError(t, document, in, "v1alpha1", older)
	}
}

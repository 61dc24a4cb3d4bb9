package machineconfig

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configdiff"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Manual changes to the node's config must survive.
func TestOnlyTheEndpointOfAConfigChanges(t *testing.T) {
	for talos, kubernetes := range map[string]string{"v1.14.1": "v1.36.3", "v1.13.0": "v1.35.0"} { // the endpoint has its own document since 1.14
		in := newInput(t, talos, kubernetes, fleet.ControlPlane, Patch{Text: "machine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n"})
		text, err := Render(in)
		if err != nil {
			t.Fatal(err)
		}
		const other = "https://lb.example.com:443"
		out, same, err := WithEndpoint(text, other)
		if err != nil || same {
			t.Fatalf("%s: %v, %v", talos, same, err)
		}
		is, err := configloader.NewFromBytes(out)
		if err != nil {
			t.Fatalf("%s: %v", talos, err)
		}
		if got := is.K8sClusterConfig().ClusterEndpoint().String(); got != other {
			t.Errorf("%s: it is %s", talos, got)
		}
		if _, same, err := WithEndpoint(out, other+"/"); err != nil || !same {
			t.Errorf("%s: once more: %v, %v", talos, same, err)
		}
		in.Endpoint = other
		if in.Issuer, err = ServiceAccountIssuer(text); err != nil || (in.Issuer == "") != (talos == "v1.13.0") {
			t.Errorf("%s: tokens are issued by %q, %v", talos, in.Issuer, err)
		}
		if text, err = Render(in); err != nil {
			t.Fatal(err)
		}
		anew, err := configloader.NewFromBytes(text)
		if err != nil {
			t.Fatal(err)
		}
		if diff, err := configdiff.Patch(is, anew); err != nil || len(diff) > 0 {
			t.Errorf("%s: it differs from what a new node gets, %v: %d changes", talos, err, len(diff))
		}
	}

	if _, _, err := WithEndpoint([]byte("machine: {}\n"), "https://x:6443"); err == nil {
		t.Error("a config without a cluster is taken")
	}
}

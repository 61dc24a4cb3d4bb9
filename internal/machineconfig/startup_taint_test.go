package machineconfig

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheStartupTaintKeepsOtherTaintsAndCanBeUndone(t *testing.T) {
	const document = "apiVersion: v1alpha1\nkind: "
	for _, c := range []struct{ talos, patch string }{
		{"v1.13.0", "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: db, effect: NoExecute}]}}}"},
		{"v1.13.0", "machine: {kubelet: {extraArgs: {register-with-taints: 'db:NoExecute'}}}"},
		{"v1.14.1", document + "KubeNodeConfig\ntaints: {db: NoExecute}"},
		{"v1.14.1", document + "KubeletConfig\nextraArgs: {register-with-taints: ['db:NoExecute']}"},
	} {
		wanted, err := Render(newInput(t, c.talos, "v1.35.0", fleet.Worker, Patch{Text: c.patch}))
		if err != nil {
			t.Fatal(err)
		}
		first, err := WithStartupTaint(wanted)
		if err != nil || !HasStartupTaint(first) || HasStartupTaint(wanted) {
			t.Fatalf("%s: only the first config must have the taint: %v", c.patch, err)
		}
		observed := ObservedFromConfig(first, c.talos, nil, nil)
		if !slices.Equal(observed.JoinTaints, []string{"db", fleet.StartupTaint.Key}) || observed.Taints[fleet.StartupTaint.Key] != "" {
			t.Errorf("%s: it registers with %v, and Talos maintains %v", c.patch, observed.JoinTaints, observed.Taints)
		}
		if why := IncompatibilityReason(first, c.talos, c.talos); why != "" {
			t.Errorf("%s: %s", c.patch, why)
		}
		if last, err := WithoutStartupTaint(first, wanted); err != nil || !slices.Equal(last, wanted) {
			t.Errorf("%s: the config differs afterwards: %v", c.patch, err)
		}
	}
}

package machineconfig

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAStandaloneConfigIsValidAndCanBeUndone(t *testing.T) {
	for talos, kubernetes := range map[string]string{"v1.14.1": "v1.36.3", "v1.13.0": "v1.35.0", "v1.6.8": "v1.29.0"} {
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			var patches []Patch
			if role == fleet.ControlPlane {
				patches = []Patch{{Text: "cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}"}}
			}
			full, err := Render(newInput(t, talos, kubernetes, role, patches...))
			if err != nil {
				t.Fatal(err)
			}
			standalone, err := Standalone(full)
			if err != nil || !IsStandalone(standalone) || IsStandalone(full) {
				t.Fatalf("%s %s: %v, standalone: %v", talos, role, err, IsStandalone(standalone))
			}
			if why := IncompatibilityReason(standalone, talos, talos); why != "" {
				t.Errorf("%s %s: %s", talos, role, why)
			}
			if joined, err := EndStandalone(standalone, full); err != nil || !slices.Equal(joined, full) {
				t.Errorf("%s %s: the config differs afterwards, %v", talos, role, err)
			}
		}
	}
}

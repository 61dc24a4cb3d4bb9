package app

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// That release kept only a text on a control plane that it had given up.
func TestAControlPlaneThatAnEarlierReleaseGaveUpStaysOff(t *testing.T) {
	a := openReleased(t, "testdata/released/9d40c624")
	all, err := a.Store.Servers(t.Context(), store.ServerFilter{IncludeMissing: true})
	if err != nil {
		t.Fatal(err)
	}
	lost := 0
	for _, s := range all {
		if !s.IsLost() {
			continue
		}
		lost++
		_, err := a.Operations.Start(t.Context(), "test", "server.power", s.ID, []byte(`{"state": "on"}`))
		if s.Lost.ClusterID == "" || s.Lost.Role != fleet.ControlPlane || fleet.CauseOf(err).Code != fleet.CodeLost {
			t.Errorf("%s was given up as %+v; to switch it on: %v", s.Name, s.Lost, err)
		}
	}
	if lost != 1 {
		t.Errorf("%d servers are lost, want 1", lost)
	}
}

package operation_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
)

func TestAStagedConfigStopsANewEndpointBeforeItsFirstChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newSettledTale(t, 1)
		options := cluster.EndpointOptions{Endpoint: "https://api.example.com:6443", InvalidateTokens: true}
		stage := func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.small.node("worker-2").boots = known[0].records.configs["worker-2"][1]
		}

		a.life.dead.Store(true) // it is ordered, and the config is staged before it begins
		op, err := a.ops.SetEndpoint(t.Context(), "test", "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		stage()
		a.lives(t)
		if op = a.finish(t, op.ID, time.Hour); op.State != fleet.Failed || op.Step != "look at the control planes" {
			t.Errorf("it is %s at %q: %s", op.State, op.Step, op.Error)
		}

		_, err = a.ops.SetEndpoint(t.Context(), "test", "prod", options)
		refuses(t, "an order", err, "worker-2 has a machine config that waits", "server reboot worker-2")
		f, err := a.ops.ForeseeEndpoint(t.Context(), "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		refuses(t, "a dry run", f.Problem, "worker-2 has a machine config that waits", "server reboot worker-2")
		if now := a.kubernetesRecord(t).Endpoint; now != a.prod.Endpoint {
			t.Errorf("the record has %s", now)
		}
	})
}

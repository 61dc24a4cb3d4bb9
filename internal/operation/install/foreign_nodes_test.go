package install_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAServerBehindAFirewallMayBeAForeignNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.Sim.World.Net.SetFilter(func(world.Flow) bool { return false }, l.Machine(t, "worker-1").IPv4)

		nodes, err := l.InstallOps.FindForeignNodes(t.Context())
		if err != nil || len(nodes) != 1 || nodes[0].Server.Name != "worker-1" || !nodes[0].Silent {
			t.Errorf("got %+v: %v", nodes, err)
		}
	})
}

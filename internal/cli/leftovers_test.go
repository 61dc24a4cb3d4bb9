package cli

import (
	"context"
	"slices"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// cmdForgetOrder implements "forgotten MACHINE". It makes a Cloud server with a volume look like one that the manager created
// after the backup of its database.
func cmdForgetOrder(ts *testscript.TestScript, _ bool, args []string) {
	sim := ts.Value("sim").(*simulator.Simulator)
	manager, err := ts.Value("app").(*app.App).Store.ManagerID(context.Background())
	ts.Check(err)
	machines := sim.World.Machines()
	m := machines[slices.IndexFunc(machines, func(m *world.Machine) bool { return m.Name == args[0] })]
	sim.Cloud.SetLabels(m, map[string]string{provider.OrderLabel: "order-" + m.Name, provider.ManagerLabel: manager})
	sim.Cloud.AddVolume(m, "data-"+m.Name, 100)
}

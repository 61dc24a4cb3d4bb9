package cli

import (
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// These scripts change machines and images without the manager's knowledge.
func TestScriptsWithMachines(t *testing.T) {
	all := commands()
	maps.Copy(all, map[string]func(*testscript.TestScript, bool, []string){"swap": cmdSwapAddresses, "image": cmdSetImage, "left": cmdAddUnconfiguredMachine, "board": cmdSwapBoard, "asks": cmdAskForConfig})
	testscript.Run(t, testscript.Params{Dir: "testdata/machines", RequireExplicitExec: true, Setup: setup, Cmds: all})
}

// cmdSwapAddresses implements "swap MACHINE MACHINE", which starts two Cloud servers with each other's addresses.
func cmdSwapAddresses(ts *testscript.TestScript, _ bool, args []string) {
	sim := ts.Value("sim").(*simulator.Simulator)
	both := slices.DeleteFunc(sim.World.Machines(), func(m *world.Machine) bool { return !slices.Contains(args, m.Name) })
	sim.Cloud.SwapAddresses(both[0], both[1])
	both[0].PowerOn()
	both[1].PowerOn()
}

// cmdSwapBoard implements "board MACHINE UUID", which gives a machine another mainboard.
func cmdSwapBoard(ts *testscript.TestScript, _ bool, args []string) {
	machines := ts.Value("sim").(*simulator.Simulator).World.Machines()
	m := machines[slices.IndexFunc(machines, func(m *world.Machine) bool { return m.Name == args[0] })]
	m.SwapBoard(args[1])
	m.PowerOn()
}

// cmdSetImage implements "image VERSION", which sets the manager's TALOS_AMD64_IMAGE_URL.
func cmdSetImage(ts *testscript.TestScript, _ bool, args []string) {
	url := ts.Value("sim").(*simulator.Simulator).FactoryURL() + "/image/" + factory.VanillaID + "/" + args[0] + "/metal-amd64.raw.zst"
	ts.Value("app").(*app.App).Settings.Images[fleet.AMD64] = url
}

// cmdAddUnconfiguredMachine implements "left ADDRESS VERSION". It starts a machine without a provider that has left a cluster:
// Talos is on its disk, without a config.
func cmdAddUnconfiguredMachine(ts *testscript.TestScript, _ bool, args []string) {
	sim := ts.Value("sim").(*simulator.Simulator)
	disk := &world.Disk{Name: "sda", Serial: "B1", WWN: "0x5000c500a1b2c3d4", SizeBytes: 256 << 30, Transport: "sata"}
	m := sim.World.AddMachine(world.Spec{Number: 77, BootTime: time.Second, IPv4: netip.MustParseAddr(args[0]), Disks: []*world.Disk{disk}})
	image, err := sim.Factory.ImageSpec(factory.VanillaID, args[1], "metal", "amd64")
	ts.Check(err)
	ts.Check(world.InstallImage(disk, image))
	m.PowerOn()
}

// cmdAskForConfig implements "asks ADDRESS". It sends the request of a wiped node that the Rails application installed.
func cmdAskForConfig(ts *testscript.TestScript, _ bool, args []string) {
	r := httptest.NewRequest(http.MethodGet, "/config", nil)
	r.RemoteAddr = net.JoinHostPort(args[0], "40000")
	ts.Value("app").(*app.App).Handler.ServeHTTP(httptest.NewRecorder(), r)
}

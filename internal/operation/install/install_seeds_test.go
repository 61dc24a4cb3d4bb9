package install_test

import (
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Two users install one Cloud server and boot two into the rescue system, while the servers swap addresses, hang and lose power.
// No other disk may be written, no disk may get a Talos other than the cluster's, and no server may get another's facts.
func TestAnInstallWritesOnlyWhatWasOrdered(t *testing.T) {
	operationtest.EachSeed(t, 8, func(t *testing.T, seed uint64) { installAtRandom(t, rand.New(rand.NewPCG(seed, 0))) })
}

func installAtRandom(t *testing.T, random *rand.Rand) {
	l := operationtest.New(t)
	l.CreateCluster(t, nil, []string{"target", "bystander"})
	target, bystander := l.Machine(t, "target"), l.Machine(t, "bystander")
	targetWritten, bystanderWritten := target.Disks[0].BytesWritten(), bystander.Disks[0].BytesWritten()

	version := machineconfig.NewestTalos()
	if random.IntN(2) == 0 {
		version = "v1.13.0"
	}
	image := l.Sim.FactoryURL() + "/image/" + factory.VanillaID + "/" + version + "/metal-amd64.raw.zst"
	if random.IntN(2) == 0 {
		image = serveUnversionedImage(t, l, image)
	}
	l.UsePlainImage(image)
	t.Logf("the image is %s, of Talos %s", image, version)

	l.StartEngine(t, workflow.Options{})
	for _, i := range random.Perm(len(installEvents))[random.IntN(2):] {
		event, actor := installEvents[i], []string{"anna", "ben"}[random.IntN(2)]
		t.Logf("%s: %s: %v", actor, event.what, event.do(t, l, actor))
		time.Sleep(time.Duration(random.IntN(20)) * l.WorldSecond())
	}
	time.Sleep(40 * l.WorldSecond())

	if bystander.Disks[0].BytesWritten() != bystanderWritten {
		t.Error("the disk of a server that nobody installed was written")
	}
	if version != machineconfig.NewestTalos() && target.Disks[0].BytesWritten() != targetWritten {
		t.Errorf("a disk was overwritten with Talos %s, which is not the cluster's", version)
	}
	for _, name := range []string{"target", "bystander"} {
		if s := l.Server(t, name); !s.Facts.At.IsZero() && s.Facts.Serial != s.ProviderID {
			t.Errorf("server %s (%s) has the facts of server %s", name, s.ProviderID, s.Facts.Serial)
		}
	}
}

// installEvents each happen at most once. The manager may reject them.
var installEvents = []struct {
	what string
	do   func(t *testing.T, l *operationtest.Lab, actor string) error
}{
	{"install the target", func(t *testing.T, l *operationtest.Lab, actor string) error {
		_, err := l.InstallOps.Install(t.Context(), actor, "target", install.Options{Wipe: true})
		return err
	}},
	{"rescue the bystander", func(t *testing.T, l *operationtest.Lab, actor string) error {
		_, err := l.InstallOps.Rescue(t.Context(), actor, "bystander")
		return err
	}},
	{"swap the addresses", func(t *testing.T, l *operationtest.Lab, _ string) error {
		l.SwapAddresses(t, "target", "bystander")
		return nil
	}},
	{"the next restart of the target hangs", func(t *testing.T, l *operationtest.Lab, _ string) error {
		l.Machine(t, "target").SetFaults(func(f *world.Faults) { f.ResetIgnored = 1 })
		return nil
	}},
	{"cancel and retry the last operation", func(t *testing.T, l *operationtest.Lab, actor string) error {
		last, err := l.Store.Operations(t.Context(), store.OperationFilter{Limit: 1})
		if err != nil || len(last) == 0 || last[0].State == fleet.Succeeded {
			return err
		}
		if !last[0].State.IsFinal() {
			if err := l.Ops.Cancel(t.Context(), actor, last[0].ID); err != nil {
				return err
			}
			l.Wait(t, last[0].ID, time.Minute)
		}
		return l.Ops.Retry(t.Context(), actor, last[0].ID)
	}},
}

// serveUnversionedImage serves an image at a URL that does not contain its version.
func serveUnversionedImage(t *testing.T, l *operationtest.Lab, image string) string {
	t.Helper()
	listener, err := l.Sim.World.Net.Listen("images.sim:80")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.RedirectHandler(image, http.StatusFound)}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return "http://images.sim/talos.raw.zst"
}

package operation_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Two people install one Cloud server and boot the rescue systems of two, while the servers swap their addresses, hang and lose
// their power. No other disk is written, none gets another Talos than the cluster's, and no server has the facts of another.
func TestAnInstallWritesOnlyWhatWasOrdered(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { installAtRandom(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func installAtRandom(t *testing.T, random *rand.Rand) {
	l := newLab(t)
	l.cluster(t, nil, []string{"target", "bystander"})
	target, bystander := l.machine(t, "target"), l.machine(t, "bystander")
	targetWritten, bystanderWritten := target.Disks[0].Written(), bystander.Disks[0].Written()

	version := machineconfig.NewestTalos()
	if random.IntN(2) == 0 {
		version = "v1.13.0"
	}
	image := l.sim.FactoryURL() + "/image/" + factory.Vanilla + "/" + version + "/metal-amd64.raw.zst"
	if random.IntN(2) == 0 {
		image = l.unnamedImage(t, image)
	}
	l.plainImages(image)
	t.Logf("the image is %s, of Talos %s", image, version)

	l.engine(t, workflow.Options{})
	for _, i := range random.Perm(len(installEvents))[random.IntN(2):] {
		event, actor := installEvents[i], []string{"anna", "ben"}[random.IntN(2)]
		t.Logf("%s: %s: %v", actor, event.what, event.do(t, l, actor))
		time.Sleep(time.Duration(random.IntN(20)) * l.pause())
	}
	time.Sleep(40 * l.pause())

	if bystander.Disks[0].Written() != bystanderWritten {
		t.Error("the disk of a server that nobody installed was written")
	}
	if version != machineconfig.NewestTalos() && target.Disks[0].Written() != targetWritten {
		t.Errorf("a disk was overwritten with Talos %s, which is not the cluster's", version)
	}
	for _, name := range []string{"target", "bystander"} {
		if s := l.server(t, name); !s.Facts.At.IsZero() && s.Facts.Serial != s.ProviderID {
			t.Errorf("server %s (%s) has the facts of server %s", name, s.ProviderID, s.Facts.Serial)
		}
	}
}

// installEvents happen once at most. Refusals are fine.
var installEvents = []struct {
	what string
	do   func(t *testing.T, l *lab, actor string) error
}{
	{"install the target", func(t *testing.T, l *lab, actor string) error {
		_, err := l.ops.Install(t.Context(), actor, "target", install.Options{Wipe: true})
		return err
	}},
	{"rescue the bystander", func(t *testing.T, l *lab, actor string) error {
		_, err := l.ops.Rescue(t.Context(), actor, "bystander")
		return err
	}},
	{"swap the addresses", func(t *testing.T, l *lab, _ string) error {
		l.swapAddresses(t, "target", "bystander")
		return nil
	}},
	{"the next restart of the target hangs", func(t *testing.T, l *lab, _ string) error {
		l.machine(t, "target").Fault(func(f *world.Faults) { f.ResetIgnored = 1 })
		return nil
	}},
	{"cancel and retry the last operation", func(t *testing.T, l *lab, actor string) error {
		last, err := l.store.Operations(t.Context(), store.OperationFilter{Limit: 1})
		if err != nil || len(last) == 0 || last[0].State == fleet.Succeeded {
			return err
		}
		if !last[0].State.Final() {
			if err := l.ops.Cancel(t.Context(), actor, last[0].ID); err != nil {
				return err
			}
			l.finish(t, last[0].ID, time.Minute)
		}
		return l.ops.Retry(t.Context(), actor, last[0].ID)
	}},
}

// swapAddresses has two Cloud servers start with each other's addresses. No sync has seen that yet.
func (l *lab) swapAddresses(t *testing.T, a, b string) {
	t.Helper()
	first, second := l.machine(t, a), l.machine(t, b)
	l.sim.Cloud.SwapAddresses(first, second)
	first.PowerOn()
	second.PowerOn()
}

// unnamedImage serves an image at an address that does not tell its version.
func (l *lab) unnamedImage(t *testing.T, image string) string {
	t.Helper()
	listener, err := l.sim.World.Net.Listen("images.sim:80")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.RedirectHandler(image, http.StatusFound)}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return "http://images.sim/talos.raw.zst"
}

package install_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An unrelated boot uses up the rescue system, and the server boots from its disk. The next restart does not wait for the first
// one's timeout.
func TestAUsedUpRescueSystemIsArmedAgain(t *testing.T) {
	t.Parallel()
	const blank, talos, debian = "blank", "Talos", "Debian"
	for _, c := range []struct {
		why    string
		cloud  bool
		disk   string
		early  bool // the other boot began before our restart, not after it
		says   string
		within time.Duration
	}{
		{why: "a boot under way", disk: blank, early: true, says: "used up the rescue activation before the manager's restart", within: 90 * time.Second},
		{why: "a restart into nothing", disk: blank, says: "booted but is unreachable", within: 4 * time.Minute},
		{why: "a restart into Talos", disk: talos, says: "is running another OS", within: 2 * time.Minute},
		{why: "a restart into Debian", disk: debian, says: "host key", within: 3 * time.Minute},
		{why: "a restart into Talos at the Cloud", cloud: true, disk: talos, says: "is running another OS", within: time.Minute},
		{why: "a restart into nothing at the Cloud", cloud: true, disk: blank, says: "booted but is unreachable", within: 3 * time.Minute},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const name = "worker-1"
				l := operationtest.NewWith(t, 1, rescuehost.Options{}).WithExactPolling() // Robot's times have a resolution of one second
				dedicated, cloud := []string{name}, []string(nil)
				if c.cloud {
					dedicated, cloud = cloud, dedicated
				}
				l.CreateCluster(t, dedicated, cloud)
				m := l.Machine(t, name)
				m.CutPower()
				m.OldSystem = c.disk == debian
				if c.disk == talos {
					writeTalosImage(t, l, m)
				}
				m.PowerOn()
				time.Sleep(2 * time.Minute)

				boots := m.BootCount()
				l.StartEngine(t, workflow.Options{})
				if c.early {
					m.SetFaults(func(f *world.Faults) { f.ResetIgnored = 1 }) // the test presses the button after the other boot
					m.CutPower()
					m.PowerOn()
					time.Sleep(m.BootTime - 10*time.Second)
				}
				op := l.StartRescue(t, name)
				for m.BootCount() == boots {
					time.Sleep(time.Second)
				}
				m.Reset()

				op = l.Wait(t, op.ID, time.Hour)
				restarts, err := l.Ops.Restarts(t.Context(), op.ID, nil)
				if err != nil || op.State != fleet.Succeeded || len(restarts) != 2 || restarts[1].At.Sub(restarts[0].At) > c.within {
					l.LogOperation(t, op)
					t.Fatalf("it %s after the restarts %+v, %v", op.State, restarts, err)
				}
				wantLogInOrder(t, l, op, c.says, "rescue system activated", "rescue system responds", "!at 00:00:00")
			})
		})
	}
}

func writeTalosImage(t *testing.T, l *operationtest.Lab, m *world.Machine) {
	t.Helper()
	spec, err := l.Sim.Factory.ImageSpec(factory.VanillaID, "v1.14.1", "metal", m.Arch)
	if err == nil {
		err = world.InstallImage(m.Disks[0], spec)
	}
	if err != nil {
		t.Fatal(err)
	}
}

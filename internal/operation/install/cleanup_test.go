package install_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A user notices the wrong disk while the image is still being checked, and cancels. The disk keeps its data, even though the
// job in the rescue system keeps running.
func TestACancelledInstallWipesNoDiskAfterwards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, 10, rescuehost.Options{})
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		disk := l.Machine(t, "control-plane-1").Disks[0]
		before := disk.BytesWritten()
		l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, step string) error {
			switch {
			case step == "release the disk":
				l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = -1 }) // the rescue system keeps requesting the image
			case strings.Contains(op.WaitingFor, "(checking"):
				return l.Ops.Cancel(context.WithoutCancel(t.Context()), "test", op.ID)
			}
			return nil
		}})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 10*time.Minute)
		l.Sim.Factory.SetFaults(func(f *factory.Faults) { f.Outage = 0 })
		time.Sleep(time.Minute) // ten simulated minutes
		if n := disk.BytesWritten() - before; n != 0 || op.State != fleet.Cancelled {
			l.LogOperation(t, op)
			t.Errorf("it is %s; %d bytes were written to the disk", op.State, n)
		}
		if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Known {
			t.Errorf("its disk has what it had, and it is %s, %v", s.State, err)
		}
	})
}

// Cancelling before the restart disarms the rescue system, so that the next reboot is a normal one.
func TestCancellingDisarmsTheRescueSystem(t *testing.T) {
	t.Parallel()
	for name, cloud := range map[string]bool{"control-plane-1": false, "control-plane-2": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				if cloud {
					l.CreateCluster(t, nil, []string{name})
				} else {
					l.CreateCluster(t, []string{name}, nil)
				}
				l.StartEngineCancellingAfter(t, "ask for the rescue system")
				op := l.Wait(t, l.StartInstall(t, name).ID, time.Minute)
				wantDisarmed(t, l, op)
			})
		})
	}
}

// wantDisarmed checks that an operation was cancelled and that its server's rescue system is not armed.
func wantDisarmed(t *testing.T, l *operationtest.Lab, op fleet.Operation) {
	t.Helper()
	s, err := l.Store.Server(t.Context(), op.ServerID)
	if err != nil {
		t.Fatal(err)
	}
	d, err := l.Driver(t.Context(), s.AccountID)
	if err != nil {
		t.Fatal(err)
	}
	if armed, err := d.RescueArmed(t.Context(), s.ProviderID); err != nil || armed || op.State != fleet.Cancelled {
		l.LogOperation(t, op)
		t.Errorf("it is %s; armed is %v, %v", op.State, armed, err)
	}
}

// A user cancels after the provider has armed the rescue system, but before that is recorded.
func TestCancellingWhileArmingDisarmsTheRescueSystem(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(*operationtest.Lab, *testing.T, string) fleet.Operation{"install": (*operationtest.Lab).StartInstall, "rescue": (*operationtest.Lab).StartRescue} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				l.WrapDriver = (&driverHooks{afterArm: func() error {
					all, err := l.Store.Operations(t.Context(), store.OperationFilter{Active: true})
					if err != nil || len(all) != 1 {
						t.Errorf("active: %v, %v", all, err)
						return err
					}
					return l.Ops.Cancel(context.WithoutCancel(t.Context()), "test", all[0].ID)
				}}).wrap
				l.CreateCluster(t, []string{"worker-1"}, nil)
				l.StartEngine(t, workflow.Options{})
				op := l.Wait(t, order(l, t, "worker-1").ID, time.Minute)
				wantDisarmed(t, l, op)
			})
		})
	}
}

// A rescue boot waits an hour for the restart budget, and a user cancels it.
func TestARescueBootThatIsCancelledBeforeItsRestartIsDisarmed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		b := &provider.MemoryBudget{}
		l.Budget = b
		l.CreateCluster(t, []string{"worker-1"}, nil)
		if err := b.MarkExhausted(t.Context(), "robot POST /reset", time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		op := l.StartRescue(t, "worker-1")
		l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "rate limit") })
		if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		if l.Wait(t, op.ID, time.Minute); !l.LogContains(t, op.ID, "deactivated the rescue system") {
			t.Error("it is armed still")
		}
	})
}

// An install is cancelled while it waits for a node, which comes up anyway. Nothing is installed over it, and it counts as a node again.
func TestANodeThatComesUpAfterItsInstallHadStoppedIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		m := l.Machine(t, "worker-1")
		var stopped atomic.Bool
		l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
			if op.ServerID == l.ServerID(t, "worker-1") && at == "wait for Kubernetes" && !stopped.Swap(true) {
				return l.Ops.Cancel(context.WithoutCancel(t.Context()), "test", op.ID)
			}
			return nil
		}})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		l.Wait(t, l.StartInstall(t, "worker-1").ID, 60*time.Second)
		if s, err := l.Store.Server(t.Context(), "worker-1"); err != nil || s.State != fleet.Broken {
			t.Fatalf("a stopped install leaves it %s, %v", s.State, err)
		}

		boots := m.BootCount()
		op, err := l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{DiskPolicy: fleet.WipeOurs})
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 60*time.Second)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "is running as a node") || !strings.Contains(op.Hint, "server adopt worker-1") {
			l.LogOperation(t, op)
			t.Errorf("an install over it is %s", op.State)
		}
		if m.BootCount() != boots {
			t.Errorf("it booted %d times more", m.BootCount()-boots)
		}

		reconcileUntil(t, l, fleet.Ready, "worker-1")
		l.SetState(t, "control-plane-1", fleet.Broken)
		l.SetState(t, "worker-1", fleet.Broken)
		reconcileUntil(t, l, fleet.Ready, "control-plane-1", "worker-1")
	})
}

// reconcileUntil runs the node reconciler until the named servers are in a state.
func reconcileUntil(t *testing.T, l *operationtest.Lab, state fleet.State, names ...string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		err := l.Reconciler.ReconcileNodes(t.Context())
		missing := ""
		for _, name := range names {
			if s, err := l.Store.Server(t.Context(), name); err != nil || s.State != state {
				missing = name + " is " + string(s.State)
			}
		}
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s, want %s: %v", missing, state, err)
		}
	}
}

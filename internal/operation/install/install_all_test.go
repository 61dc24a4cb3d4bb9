package install_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// newRealTimeLab returns a lab whose world runs at speed 1, with Robot's hourly limits and its limit of two concurrent calls.
func newRealTimeLab(t *testing.T) *operationtest.Lab {
	t.Helper()
	l := operationtest.NewWith(t, 1, rescuehost.Options{}).WithExactPolling()
	l.Budget, l.Logins = &provider.MemoryBudget{}, &robot.LoginTracker{}
	return l
}

// Robot takes 3.5 s for a reset and allows two calls at a time. Forty servers of one account queue for it, and no step fails.
func TestFortyServersQueueForTheirResets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newRealTimeLab(t)
		names := make([]string, 40)
		for i := range names {
			names[i] = fmt.Sprintf("worker-%d", i)
		}
		l.CreateCluster(t, names, nil)
		l.Sim.Robot.Inject(hetzner.Fault{Method: http.MethodPost, Path: "/reset/*", Times: -1, Delay: 3500 * time.Millisecond})
		l.Sim.Robot.Inject(hetzner.Fault{Method: http.MethodPost, Path: "/boot/*/rescue", Times: -1, Delay: 1500 * time.Millisecond})
		l.StartEngine(t, workflow.Options{})
		var ids []string
		for _, name := range names {
			op, err := l.InstallOps.Rescue(t.Context(), "test", name)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, op.ID)
		}
		for _, id := range ids {
			if op := l.Wait(t, id, time.Hour); op.State != fleet.Succeeded || l.LogContains(t, id, "attempt 2 of") {
				l.LogOperation(t, op)
				t.Fatalf("it is %s", op.State)
			}
		}
	})
}

// Robot unblocks an address after ten minutes and says when. Running operations continue then.
func TestAnInstallWaitsUntilRobotUnblocksUs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newRealTimeLab(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.StartEngine(t, workflow.Options{AfterStep: func(_ fleet.Operation, step string) error {
			if step == "ask for the rescue system" {
				l.Sim.Robot.Inject(hetzner.Fault{Times: -1, Status: http.StatusForbidden})
				time.AfterFunc(10*time.Minute, l.Sim.Robot.ClearFaults)
			}
			return nil
		}})
		op := l.Wait(t, l.StartInstall(t, "control-plane-1").ID, 2*time.Hour)
		if op.State != fleet.Succeeded || !l.LogContains(t, op.ID, "Robot to unblock this address") {
			l.LogOperation(t, op)
			t.Errorf("it is %s", op.State)
		}
	})
}

// Robot needs one call for the members of each vSwitch. With many vSwitches, that exceeds a step's timeout.
func TestAMoveIntoOneOfManyVSwitchesEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newRealTimeLab(t)
		l.CreateCluster(t, []string{"worker-1"}, nil)
		for i := range 40 {
			createVSwitch(t, l, fmt.Sprintf("lan-%d", i), 4000+i)
		}
		if err := l.Reconciler.SyncAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		all, err := l.Store.VSwitches(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		l.Sim.Robot.Inject(hetzner.Fault{Method: http.MethodGet, Path: "/vswitch/*", Times: -1, Delay: time.Second})
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.SetVSwitch(t.Context(), "test", "worker-1", all[len(all)-1].ID)
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 50*time.Minute); op.State != fleet.Succeeded { // without waiting for the budget to refill
			l.LogOperation(t, op)
			t.Errorf("it is %s", op.State)
		}
	})
}

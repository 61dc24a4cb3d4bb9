package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The simulated cluster records a violation if a control plane is stopped while another is down.
func TestControlPlanesAreStoppedOneAtATime(t *testing.T) {
	t.Parallel()
	for why, happens := range map[string]func(t *testing.T, a *operationtest.SmallLab){
		"who went first was cancelled right after its order": func(t *testing.T, a *operationtest.SmallLab) {
			a.ShutdownDelay = 2 * time.Minute
			first := a.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "wait for Talos")
			if err := a.Ops.Cancel(t.Context(), "test", first.ID); err != nil {
				t.Fatal(err)
			}
			a.WaitSuccess(t, a.RunToStep(t, verb.Reboot.Kind, "control-plane-2", `{"yes": true, "pods": "stop"}`, "wait for Talos").ID)
		},
		"an install of it has stopped, but its etcd votes": func(t *testing.T, a *operationtest.SmallLab) {
			a.SetState(t, "control-plane-3", fleet.Broken)
			first := a.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "wait for Talos")
			second := a.StartRescue(t, "control-plane-3")
			a.WaitSuccess(t, first.ID)
			a.WaitSuccess(t, second.ID)
		},
		"another one dies while its pods move": func(t *testing.T, a *operationtest.SmallLab) {
			first := a.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "move its pods")
			a.CutPower(a.Node("control-plane-2"))
			if op := a.Wait(t, first.ID, 30*time.Minute); op.State != fleet.Failed || !strings.Contains(op.Error, "has no quorum") {
				a.LogOperation(t, op)
				t.Errorf("it is %s", op.State)
			}
		},
		"its etcd is the last that runs": func(t *testing.T, a *operationtest.SmallLab) {
			if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
				t.Fatal(err)
			}
			a.CutPower(a.Node("control-plane-2"))
			a.CutPower(a.Node("control-plane-3"))
			a.SetState(t, "control-plane-1", fleet.Unhealthy)
			_, err := a.Ops.Rescue(t.Context(), "test", "control-plane-1")
			operationtest.WantError(t, "the rescue system", err, "has no quorum", "server shutdown control-plane-1 --pods=stop --lose-quorum")
			a.WaitSuccess(t, a.RunToStep(t, verb.Shutdown.Kind, "control-plane-1", `{"yes": true, "pods": "stop", "loseQuorum": true}`, "wait until it is off").ID)
			a.WaitSuccess(t, a.StartRescue(t, "control-plane-1").ID)
			a.Violations = nil // the user accepted this
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := operationtest.NewSmall(t, 0)
				for _, p := range a.Pods {
					p.Blocked = false
				}
				a.StartEngine(t, workflow.Options{})
				happens(t, a)
				a.CheckFinalState(t)
			})
		})
	}
}

package operation_test

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The simulated cluster records a violation if a control plane is stopped while another is down.
func TestControlPlanesAreStoppedOneAtATime(t *testing.T) {
	t.Parallel()
	for why, happens := range map[string]func(t *testing.T, l *operationtest.SmallLab){
		"who went first was cancelled right after its order": func(t *testing.T, l *operationtest.SmallLab) {
			l.ShutdownDelay = 2 * time.Minute
			first := l.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "wait for Talos")
			if err := l.Ops.Cancel(t.Context(), "test", first.ID); err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, l.RunToStep(t, verb.Reboot.Kind, "control-plane-2", `{"yes": true, "pods": "stop"}`, "wait for Talos").ID)
		},
		"an install of it has stopped, but its etcd votes": func(t *testing.T, l *operationtest.SmallLab) {
			l.SetState(t, "control-plane-3", fleet.Broken)
			first := l.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "wait for Talos")
			second := l.StartRescue(t, "control-plane-3")
			l.WaitSuccess(t, first.ID)
			l.WaitSuccess(t, second.ID)
		},
		"another one dies while its pods move": func(t *testing.T, l *operationtest.SmallLab) {
			first := l.RunToStep(t, verb.Reboot.Kind, "control-plane-1", `{"yes": true}`, "move its pods")
			l.CutPower(l.Node("control-plane-2"))
			if op := l.Wait(t, first.ID, 30*time.Minute); op.State != fleet.Failed || !strings.Contains(op.Error, "has no quorum") {
				l.LogOperation(t, op)
				t.Errorf("it is %s", op.State)
			}
		},
		"its etcd is the last that runs": func(t *testing.T, l *operationtest.SmallLab) {
			if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
				t.Fatal(err)
			}
			l.CutPower(l.Node("control-plane-2"))
			l.CutPower(l.Node("control-plane-3"))
			l.SetState(t, "control-plane-1", fleet.Unhealthy)
			_, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
			operationtest.WantError(t, "the rescue system", err, "has no quorum", "server shutdown control-plane-1 --pods=stop --lose-quorum")
			l.WaitSuccess(t, l.RunToStep(t, verb.Shutdown.Kind, "control-plane-1", `{"yes": true, "pods": "stop", "loseQuorum": true}`, "wait until it is off").ID)
			l.WaitSuccess(t, l.StartRescue(t, "control-plane-1").ID)
			l.Violations = nil // the user accepted this
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewSmall(t, 0)
				for _, p := range l.Pods {
					p.Blocked = false
				}
				l.StartEngine(t, workflow.Options{})
				happens(t, l)
				l.CheckFinalState(t)
			})
		})
	}
}

func TestOneMissedQueryOfEtcdDoesNotFailAnOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		other := net.JoinHostPort(l.Server(t, "control-plane-2").IPv4, "50000")
		var missed atomic.Bool
		l.StartEngineWithHook(t, verb.Reboot, "look at the node", func(fleet.Operation) {
			l.FailDial.Store(func(address string) bool { return address == other && !missed.Swap(true) })
		})
		l.WaitSuccess(t, l.Start(t, verb.Reboot, "control-plane-1", `{"yes": true, "pods": "stop"}`).ID)
		if !missed.Load() {
			t.Error("no query was missed")
		}
		l.CheckFinalState(t)
	})
}

func TestUnknownMembersAreNotReportedAsZero(t *testing.T) {
	t.Parallel()
	votes := etcd.View{}.VotesWithout(fleet.Server{Name: "control-plane-1"})
	for _, text := range []string{votes.String(), votes.DescribeRemaining()} {
		if !votes.LosesQuorum() || text != "no control plane lists the members of etcd" {
			t.Errorf("loses quorum: %t, because %s", votes.LosesQuorum(), text)
		}
	}
}

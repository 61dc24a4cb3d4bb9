package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// A drain reports the pods that stayed, and its node shows as cordoned before the next health check.
func TestADrainReportsRemainingPods(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmall(t, 1)
		a.Mu.Lock()
		for _, p := range a.Pods {
			p.Blocked = p.Node == "worker-1"
		}
		a.Mu.Unlock()
		a.StartManager(t)
		do := func(kind verb.Verb, name, options string) (operation, server condition.Condition) {
			t.Helper()
			op, err := a.TryStart(t, kind.Kind, name, options)
			if err != nil {
				t.Fatal(err)
			}
			op = a.WaitSuccess(t, op.ID)
			s, err := a.Store.Server(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			status, err := manage.LoadFleetStatus(t.Context(), a.Store)
			if err != nil {
				t.Fatal(err)
			}
			return condition.OfOperation(op), status.ServerCondition(s)
		}

		op, server := do(verb.Drain, "worker-1", `{"yes": true, "pods": "leave"}`)
		if op.Word != "Drained, 1 pod stayed" || op.Level != condition.Attention || server.Word != "Ready, cordoned" {
			t.Errorf("with a pod that stays: %+v, %+v", op, server)
		}
		if op, server = do(verb.Drain, "worker-2", `{"yes": true}`); op.Word != "Done" || !strings.HasSuffix(server.Word, "cordoned") {
			t.Errorf("with none: %+v, %+v", op, server)
		}
		if _, server = do(verb.Uncordon, "worker-1", ""); server.Word != "Ready" {
			t.Errorf("uncordoned: %+v", server)
		}
	})
}

// A drain normally leaves its node cordoned, but not if it is cancelled at the last moment.
func TestADrainThatIsCancelledInTheEndLeavesNoCordon(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmall(t, 0)
		a.StartEngineCancellingAfter(t, "leave it cordoned")
		op := a.RunToStep(t, verb.Drain.Kind, "worker-1", `{"yes": true}`, "none")
		if got := a.OperationState(t, op.ID); got != fleet.Cancelled || a.Node("worker-1").Cordoned {
			t.Errorf("it is %s, and the node cordoned", got)
		}
	})
}

// One pod can never be evicted, and the user lets it stay. Two pods of a service share the node: the second is still evicted
// once the first is ready elsewhere.
func TestAPodThatStaysBlocksNoOtherEviction(t *testing.T) {
	t.Parallel()
	for _, podPolicy := range []string{"ask", "leave"} {
		t.Run(podPolicy, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := operationtest.NewSmallWithoutFaults(t)
				a.Pods = []*operationtest.SmallPod{
					{Name: "alone", Node: "worker-1", Blocked: true}, {Name: "web-1", Node: "worker-1", Service: "web"}, {Name: "web-2", Node: "worker-1", Service: "web"},
				}
				a.StartEngineWithHook(t, verb.Reboot, "move its pods", func(fleet.Operation) {
					a.Mu.Lock()
					defer a.Mu.Unlock()
					for _, p := range a.Pods {
						if stays := p.Node == "worker-1"; stays != p.Blocked {
							t.Errorf("%s is on %s", p.Name, p.Node)
						}
					}
				})
				op := a.Start(t, verb.Reboot, "worker-1", `{"yes": true, "pods": "`+podPolicy+`"}`)
				if podPolicy == "ask" {
					asks := a.Wait(t, op.ID, time.Hour)
					if text := asks.Question.Text; !strings.Contains(text, "default/alone") || strings.Contains(text, "default/web") {
						t.Errorf("it is %s, and asks %q", asks.State, text)
					}
					if err := a.Ops.Approve(t.Context(), "test", op.ID, "leave"); err != nil {
						t.Fatal(err)
					}
				}
				a.WaitSuccess(t, op.ID)
				a.CheckFinalState(t)
			})
		})
	}
}

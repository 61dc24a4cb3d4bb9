package cloud_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (l *groupLab) cutOffFromKubernetes(isCutOff bool) {
	l.FailDial.Store(func(address string) bool { return isCutOff && strings.HasSuffix(address, ":6443") })
	l.CloseConnections("")
}

func wantCause(t *testing.T, what string, err error, want fleet.Code) {
	t.Helper()
	if got := fleet.CauseOf(err).Code; err == nil || got != want {
		t.Errorf("%s: got the cause %q of %v, want %q", what, got, err, want)
	}
}

func TestAPoolNeitherChoosesNorBuysWithoutKubernetes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(2, "old"))
		l.settle("2 of 2")
		l.cutOffFromKubernetes(true)

		for _, count := range []int{1, 3} {
			_, err := l.Pools.Preview(t.Context(), "prod", "", client.WorkerGroupChange{Count: &count})
			wantCause(t, "a new count", err, fleet.CodeAPIUnreachable)
		}
		named := client.WorkerGroupChange{GroupConsent: client.GroupConsent{Remove: []string{"prod-worker-1"}}}
		l.must(l.Pools.Preview(t.Context(), "prod", "", named))
	})
}

func TestAScaleDownAsksBeforeItDeletesAVolumeThatCameAfterItsPlan(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		empty := client.WorkerGroupChange{Count: new(0)}
		plan, err := l.Pools.Preview(t.Context(), "prod", "", empty)
		l.must(nil, err)

		l.addLocalVolume("prod-worker-1")
		l.must(l.Pools.Set(t.Context(), "ada", "prod", "", plan.Change))
		l.passUntil("the removal to stop", func() bool {
			all := l.operationsOf(verb.Destroy.Kind)
			return len(all) > 0 && (all[0].State == fleet.Asking || all[0].State.IsFinal())
		})
		l.wantLedger("1")

		l.must(nil, l.Ops.Approve(t.Context(), "ada", l.operationsOf(verb.Destroy.Kind)[0].ID, "give-up"))
		l.pass(4 * time.Minute)
		l.set(client.WorkerGroupChange{Count: new(1)}) // the member counts again
		l.settle("1 of 1")
		l.wantLedger("1")

		l.must(l.Pools.Set(t.Context(), "ada", "prod", "", plan.Change))
		l.passUntil("a question", func() bool { return l.operationsOf(verb.Destroy.Kind)[0].State == fleet.Asking })
		l.must(nil, l.Ops.Approve(t.Context(), "ada", l.operationsOf(verb.Destroy.Kind)[0].ID, "prod-worker-1"))
		l.settle("0 of 0")
		l.wantLedger("-1")
	})
}

func TestAScaleDownNamesTheClaimsThatItGivesUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(2, "old"))
		l.settle("2 of 2")
		l.addLocalVolume("prod-worker-1")

		plan, err := l.Pools.Preview(t.Context(), "prod", "", client.WorkerGroupChange{Count: new(1)})
		if err != nil || !slices.Equal(plan.Change.Remove, []string{"old"}) || len(plan.HoldData) > 0 {
			t.Errorf("one less removes %v, of which %v hold data: %v", plan.Change.Remove, plan.HoldData, err)
		}
		plan = l.set(client.WorkerGroupChange{GroupConsent: client.GroupConsent{Remove: []string{"prod-worker-1"}}})
		if !slices.Equal(plan.HoldData, []string{"prod-worker-1"}) || !slices.Equal(plan.Change.Claims, []string{"shop/data"}) {
			t.Errorf("%v hold the data of %v", plan.HoldData, plan.Change.Claims)
		}
		l.settle("1 of 1")
		l.wantLedger("-1")
	})
}

func TestASilentServerThatMayBeANodeIsNotDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		const name = "prod-worker-1"
		l.WaitSuccess(t, startOrder(t, l.Lab, workersIn(1, "fsn1")))
		l.must(l.Manager.Assign(t.Context(), "ada", name, client.AssignmentChange{Cluster: new(""), Force: true}))
		l.FailDial.Store(func(address string) bool {
			return !strings.HasSuffix(address, ":443") && !strings.HasSuffix(address, ":80")
		})
		l.CloseConnections("")

		_, err := l.TryStart(t, verb.Destroy.Kind, name, `{"yes": true}`)
		wantCause(t, "destroy", err, fleet.CodeTalosUnreachable)
		_, err = l.TryStart(t, verb.DestroyCluster.Kind, "prod", `{"yes": true, "deleteRecord": true, "wipe": true}`)
		wantCause(t, "down", err, fleet.CodeTalosUnreachable)
		l.wantLedger("1")
		l.must(l.Manager.CreateCluster(t.Context(), "ada", client.NewCluster{Name: "other", Endpoint: "https://192.0.2.1:6443"}))
		l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "other", `{"yes": true, "deleteRecord": true}`).ID)

		l.WaitSuccess(t, l.Start(t, verb.Destroy, name, `{"yes": true, "lost": true}`).ID)
		l.wantLedger("-1")
	})
}

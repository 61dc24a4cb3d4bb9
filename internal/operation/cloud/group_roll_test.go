package cloud_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// watchRoll checks often that the pool has no second extra server, and that it never lacks a Ready node.
func (l *groupLab) watchRoll(count int) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for wait.Sleep(ctx, l.Ops.Paced(20*time.Second)) {
			billed := 0
			for _, e := range l.Sim.Cloud.Ledger(operationtest.CloudToken) {
				if e.Exists() && strings.HasPrefix(e.Name, "prod-worker-") {
					billed++
				}
			}
			all, err := l.Pools.List(ctx, "prod")
			if err == nil && (billed > count+1 || all[0].Ready < all[0].Count) {
				l.t.Errorf("%d servers are billed: %+v", billed, all[0])
				return
			}
		}
	})
	return func() { cancel(); watcher.Wait() }
}

func TestARollReplacesOneMemberAtATimeDespiteCrashes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var crashed sync.Map
		crashOnce := func(op fleet.Operation, step string) error {
			if _, again := crashed.LoadOrStore(op.ID+step, true); again || op.Kind == verb.Install.Kind {
				return nil
			}
			return errors.New("killed")
		}
		ctx, l := t.Context(), newRunningGroupLab(t, workflow.Options{Lease: 3 * time.Second, AfterStep: crashOnce})
		l.startSecondReplica()
		l.set(groupOf(3, "old"))
		l.settle("3 of 3")
		l.addLocalVolume("prod-worker-2")

		l.applyFiles(tunedConfig)
		plan := l.set(client.WorkerGroupChange{
			Roll: true, Type: "cpx22", Config: new("tuned"), Taints: &[]string{"dedicated=db:NoSchedule"},
		})
		l.wantPlan(plan, "lost with prod-worker-2", "old is not replaced", "one extra server during the roll",
			"cpx22 is smaller than cpx32")
		defer l.watchRoll(2)()
		first, err := l.Manager.Renderer.FirstConfig(ctx, l.Server(t, "prod-worker-1"), "")
		if err != nil || !machineconfig.HasStartupTaint(first) {
			t.Errorf("a member would register without a taint: %v", err)
		}

		l.passUntil("half of the roll", func() bool { return strings.Contains(l.group().Summary, "1 of 2 replaced") })
		if again := l.set(client.WorkerGroupChange{Roll: true}); !slices.Equal(again.Change.Replace, []string{"prod-worker-2"}) {
			t.Errorf("repeating it replaces %q", again.Change.Replace)
		}
		l.settle("3 of 3")
		l.wantLedger("-1 -2 3 4")
		if a, b := l.Server(t, "prod-worker-3"), l.Server(t, "prod-worker-4"); a.Location == b.Location {
			t.Errorf("both successors are in %s", a.Location)
		}
		for _, name := range []string{"old", "prod-worker-3", "prod-worker-4"} {
			l.wantConfig(name, "tuned")
			if taints := l.KubeNode(t, name).Taints; !strings.Contains(fmt.Sprint(taints), "dedicated") {
				t.Errorf("%s has the taints %v", name, taints)
			}
		}
	})
}

func TestARollDoesNotLeaveTheLocationOfAVolume(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		move := client.WorkerGroupChange{Roll: true, Locations: []string{"hel1"}}
		l.must(l.Pools.Preview(t.Context(), "prod", "", move))

		l.Sim.Cloud.AddVolume(l.Machine(t, "prod-worker-1"), "data", 10)
		_, err := l.Pools.Preview(t.Context(), "prod", "", move)
		operationtest.WantError(t, "roll", err, "prod-worker-1 uses volume data", "among the pool's locations")

		// The first successor stays with the volume, although the pool now prefers another location.
		home := l.Server(t, "prod-worker-1").Location
		l.set(client.WorkerGroupChange{Roll: true, Locations: []string{"hel1", home}})
		l.settle("1 of 1")
		if got := l.Server(t, "prod-worker-2").Location; got != home {
			t.Errorf("the successor is in %s, want %s", got, home)
		}
	})
}

func TestAStoppedRollKeepsTheOldMember(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")

		l.set(client.WorkerGroupChange{Roll: true})
		for len(l.operationsOf(verb.Install.Kind)) < 2 {
			time.Sleep(l.Ops.Paced(5 * time.Second))
		}
		l.must(nil, l.Ops.Engine.Cancel(ctx, l.operationsOf(verb.Install.Kind)[0].ID, "ada"))
		l.pass(24 * time.Minute)
		l.wantHold("the roll has stopped: prod-worker-2 has not joined")
		l.wantLedger("1 2")

		l.set(client.WorkerGroupChange{Count: new(1), GroupConsent: client.GroupConsent{Remove: []string{"prod-worker-2"}}})
		l.passUntil("another successor", func() bool { return len(l.operationsOf(verb.Install.Kind)) == 3 })
		l.set(client.WorkerGroupChange{Pause: true})
		l.settle("2 of 1, rolling (0 of 1 replaced), paused")
		plan, err := l.Pools.Preview(ctx, "prod", "", client.WorkerGroupChange{Count: new(1)})
		if err != nil || len(plan.Change.Remove) > 0 || !slices.Equal(plan.Change.Replace, []string{"prod-worker-1"}) {
			t.Errorf("resuming: %+v, %v", plan, err)
		}

		l.set(client.WorkerGroupChange{CancelRoll: true})
		l.set(client.WorkerGroupChange{Count: new(2)})
		l.pass(6 * time.Minute)
		l.wantLedger("1 -2 3")
	})
}

func TestARollNeedsConsentAndDoesNotSurviveARestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		l.set(groupOf(2))
		l.settle("2 of 2")
		l.Sim.Cloud.SetPrice("cpx22", 950)
		if plan := l.set(client.WorkerGroupChange{Type: "cpx22"}); plan.Change.Monthly+plan.Currency != "71.98EUR" {
			t.Errorf("two existing servers at 35.99 cost %s %s", plan.Change.Monthly, plan.Currency)
		}

		wantRefusal := func(want, monthly string, replace ...string) {
			change := client.WorkerGroupChange{Roll: true, Replace: replace}
			change.Monthly = monthly
			_, err := l.Pools.Set(ctx, "ada", "prod", "", change)
			operationtest.WantError(t, "a roll", err, want, "")
		}
		wantRefusal("would delete prod-worker-2", "81.98", "prod-worker-1")
		wantRefusal("up to 81.98", "81.97", "prod-worker-1", "prod-worker-2")

		l.set(client.WorkerGroupChange{Roll: true})
		if g := l.group(); !g.Busy || !strings.Contains(g.Summary, "waiting for all control planes") {
			t.Errorf("without a running control plane: %+v", g)
		}
		id := l.ClusterRecord(t).ID
		l.must(nil, l.Store.Edit(ctx, "", nil, func(e *store.Edit) error { return e.RequireApproval(ctx, id, true) }))
		wantRefusal("approval", "81.98", "prod-worker-1", "prod-worker-2")
		plan, err := l.Pools.Preview(ctx, "prod", "", client.WorkerGroupChange{Roll: true})
		l.must(nil, err)
		l.wantPlan(plan, "requires a second user's approval")

		advanceProvider(t, l.Lab)
		l.must(nil, l.Ops.SyncRevision(ctx, l.Server(t, "prod-worker-1").AccountID))
		if g := l.group(); !g.Paused || len(g.Replacing) > 0 {
			t.Errorf("with an older database: %+v", g)
		}
		l.wantLedger("1 2")
	})
}

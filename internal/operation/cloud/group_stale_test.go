package cloud_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// advanceProvider raises the provider's revision, as a manager with a newer copy of the database does.
func advanceProvider(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	p, err := cloudproject.Open(t.Context(), l.Store, l, "cloud")
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Driver.SetRevision(t.Context(), p.Account.ID, l.Ops.Key.PublicKey(), 1000); err != nil {
		t.Fatal(err)
	}
}

func (l *groupLab) revision() int64 {
	p, err := cloudproject.Open(l.t.Context(), l.Store, l, "cloud")
	l.must(nil, err)
	n, err := p.Driver.Revision(l.t.Context(), p.Account.ID)
	l.must(nil, err)
	return n
}

func (l *groupLab) wantPlan(plan client.WorkerGroupPlan, texts ...string) {
	l.t.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(plan.Does, " "), text) {
			l.t.Errorf("the plan lacks %q: %q", text, plan.Does)
		}
	}
}

func TestAnOlderDatabasePausesItsPoolsUntilTheCountIsRepeated(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		l.pass(roundInterval)

		l.Sim.Cloud.DeleteServer(l.Machine(t, "prod-worker-1"))
		advanceProvider(t, l.Lab)
		l.passUntil("the pause", func() bool { return l.group().Paused })
		l.set(client.WorkerGroupChange{ReplaceAfter: "1h"})
		l.pass(10 * time.Minute)
		l.wantHold("database is older")
		l.wantLedger("-1")
		if n := l.revision(); n != 1000 {
			t.Errorf("a paused copy has published revision %d, which pauses the original", n)
		}

		l.wantPlan(l.set(client.WorkerGroupChange{Count: new(1)}), "prod-worker-1 no longer exists", "orders 1 now", "one extra server")
		l.settle("1 of 1")
		l.wantLedger("-1 2")

		l.pass(roundInterval)
		before := l.revision()
		l.set(client.WorkerGroupChange{End: true})
		if l.revision() <= before {
			t.Error("a database from before the pool ended cannot be detected")
		}
	})
}

func TestOperationsOfAnOlderDatabaseNeitherBuyNorDelete(t *testing.T) {
	t.Run("buy", func(t *testing.T) {
		inShop(t, func(t *testing.T, s *shop) {
			advanceProvider(t, s.Lab)
			s.WantFailure(t, s.buy(workersIn(1, "fsn1")).Operation.ID, "database is older", "")
			s.pass(30 * time.Minute)
			s.wantOrders("prod-worker-1 dropped")
		})
	})
	t.Run("delete", func(t *testing.T) {
		inShop(t, func(t *testing.T, s *shop) {
			s.WaitSuccess(t, s.buy(workersIn(1, "fsn1")).Operation.ID)
			s.SetState(t, "prod-worker-1", fleet.Known)
			advanceProvider(t, s.Lab)
			s.WantFailure(t, s.Start(t, verb.Destroy, "prod-worker-1", `{"yes":true}`).ID, "database is older", "")
			s.pass(4 * time.Minute)
			s.wantOrders("prod-worker-1 joined fsn1")
		})
	})
}

func TestARestoreDropsRemovalsAndUnsentOrders(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, db storetest.Database) {
		ctx, l := t.Context(), newGroupLab(t)
		g := fleet.WorkerGroup{ID: "web", Name: "web", ClusterID: l.ClusterRecord(t).ID}
		g.Removals = []fleet.GroupRemoval{{MemberID: "leaving"}}
		l.must(nil, l.Store.Edit(ctx, "prepare", nil, func(e *store.Edit) error {
			for _, state := range []fleet.OrderState{fleet.OrderWanted, fleet.OrderSent, fleet.OrderLeaving} {
				l.must(e.CreateOrder(ctx, fleet.Order{Name: string(state), State: state, ClusterID: g.ClusterID}))
			}
			return e.CreateWorkerGroup(ctx, g)
		}))

		restored := db.Open(t)
		l.must(nil, restored.Restore(ctx, l.Store))
		if g, err := restored.WorkerGroup(ctx, g.ID); !g.Hold.Paused || len(g.Removals) > 0 {
			t.Errorf("pool: %+v, %v", g, err)
		}
		open, err := restored.Orders(ctx, store.OrderFilter{Open: true})
		if len(open) != 2 || !open[0].Cancelled || open[1].State != fleet.OrderJoined {
			t.Errorf("open orders: %+v, %v", open, err)
		}

		for _, c := range []struct {
			why, intent     string
			published, want int64
			stale           bool
		}{
			{"first change", "a", 0, 1, false},
			{"killed before publishing", "a", 0, 1, false},
			{"second change", "b", 1, 2, false},
			{"a local change does not hide the gap", "c", 3, 3, true},
		} {
			if n, stale, err := restored.AdvanceRevision(ctx, "account", c.intent, c.published); n != c.want || stale != c.stale || err != nil {
				t.Errorf("%s: revision %d, stale %t, %v", c.why, n, stale, err)
			}
		}
	})
}

func TestAPoolFromFilesReadoptsTheMembersOfAnotherManager(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), &groupLab{t: t, hasNodes: true}
		l.Lab = operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "prod-worker-1")
		l.Sim.Cloud.SetLabels(l.Machine(t, "prod-worker-1"), map[string]string{provider.ManagerLabel: "former", provider.OrderLabel: "lost"})
		for _, count := range []int{2, 1} { // files never resume a pool
			text := fmt.Sprintf("{kind: WorkerGroup, name: prod/worker, account: cloud, type: cpx32, locations: [fsn1], count: %d}", count)
			l.must(l.Files.Apply(ctx, "ada", client.FleetFiles{Files: []client.File{{Name: "pool.yaml", Text: text}}}))
			l.wantHold("existing cluster")
		}

		resume := client.WorkerGroupChange{Count: new(1), GroupConsent: client.GroupConsent{Monthly: "99"}}
		_, err := l.Pools.Set(ctx, "ada", "prod", "", resume)
		operationtest.WantError(t, "without confirmation", err, "does not re-adopt", "prod-worker-1")
		l.wantPlan(l.set(resume), "prod-worker-1 is re-adopted", "No server is ordered")
		l.settle("1 of 1")
		l.set(client.WorkerGroupChange{Count: new(0)})
		l.settle("0 of 0")
		l.wantLedger("-1")
	})
}

func TestARunningNodeThatTheRecordsLackIsNeitherDeletedNorBoughtAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const name = "prod-worker-1"
		ctx, l := t.Context(), &groupLab{t: t}
		l.Lab = operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", name)
		manager, err := l.Store.ManagerID(ctx)
		l.must(nil, err)
		l.Sim.Cloud.SetLabels(l.Machine(t, name), map[string]string{provider.ManagerLabel: manager, provider.OrderLabel: "lost"})
		orphans, err := l.Orphans.List(ctx, client.LeftoverFilter{Account: "cloud"})
		if err != nil || len(orphans.Items) != 1 || strings.Contains(orphans.Items[0].Next, "delete") {
			t.Errorf("a node must be listed, but not offered for deletion: %+v, %v", orphans, err)
		}
		l.SetState(t, name, fleet.Known)
		l.must(l.Store.Assign(ctx, l.ServerID(t, name), fleet.Assignment{}))
		advanceProvider(t, l.Lab)
		l.set(groupOf(1))

		l.must(l.Orphans.Reclaim(ctx, "ada", "cloud", l.Server(t, name).ProviderID, client.LeftoverConsent{Name: name}))
		_, err = l.TryStart(t, verb.Destroy.Kind, name, `{"yes":true}`)
		operationtest.WantError(t, "deleting it", err, "running node of cluster prod", "server adopt")
		_, err = l.Pools.Preview(ctx, "prod", "", groupOf(1))
		operationtest.WantError(t, "resuming", err, name+" is running", "cluster adopt prod")
	})
}

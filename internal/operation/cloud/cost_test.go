package cloud_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The simulator's prices: cx23 5.49, cpx32 35.49, IPv4 0.50, floating IP 3.00, lb11 7.49, and 0.0572 per GB of a volume.
// In a groupLab, the price of the control plane is unknown.

func (l *groupLab) costs() client.Costs {
	l.t.Helper()
	return managetest.OK(l.Manager.Costs(l.t.Context()))(l.t)
}

// wantCosts checks the cost of each cluster, of unassigned and orphaned resources, and of the fleet.
func (l *groupLab) wantCosts(want ...string) {
	l.t.Helper()
	costs, got := l.costs(), ""
	for _, c := range costs.Clusters {
		got += c.Monthly.String() + "; "
	}
	got += costs.Unassigned.Monthly.String() + "; " + costs.Orphaned.Monthly.String() + "; " + costs.Fleet.Monthly.String()
	if got != strings.Join(want, "; ") {
		l.t.Errorf("costs: %s\nwant:  %s", got, strings.Join(want, "; "))
	}
}

// addForeignServer assigns a cx23 that the manager has not created to a cluster, unless that is "".
func (l *groupLab) addForeignServer(name, cluster string) *world.Machine {
	m := l.Sim.Cloud.OrderServer(operationtest.CloudToken, name, nil)
	time.Sleep(time.Minute)
	l.must(l.Reconciler.Sync(l.t.Context(), "cloud"))
	if cluster != "" {
		change := client.AssignmentChange{Cluster: &cluster, Role: new(client.Worker)}
		l.must(l.Manager.Assign(l.t.Context(), "ada", name, change))
	}
	return m
}

func TestCostCountsEachResourceOnceForItsOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		cloud := l.Sim.Cloud
		l.must(l.Manager.CreateCluster(ctx, "ada", client.NewCluster{Name: "test", Endpoint: "https://192.0.2.2:6443"}))
		db, web := l.addForeignServer("db", "prod"), l.addForeignServer("web", "test")
		cloud.KeepPrimaryIPv4(db)
		for name, gb := range map[string]int{"a": 12, "b": 37} { // 2.8028, but 2.81 if each is rounded
			cloud.AddVolume(db, name, gb)
			time.Sleep(time.Minute)
		}
		cloud.AddFloatingIP(web, "ingress")
		cloud.AddVolume(l.addForeignServer("spare", ""), "c", 100)
		cloud.AddLoadBalancer(operationtest.CloudToken, "unused", 0, 80)
		l.Manager.RefreshBills(ctx)
		l.wantCosts("8.79 EUR + 1 unknown", "8.99 EUR", "11.71 EUR", "7.49 EUR", "36.98 EUR + 1 unknown")

		l.must(l.Manager.SetServerPrice(ctx, "ada", "cp", "45 usd"))
		cloud.DeleteServer(db) // it leaves its address and volumes
		time.Sleep(time.Minute)
		l.must(l.Reconciler.Sync(ctx, "cloud"))
		l.must(nil, l.Manager.RefreshDueBills(ctx, time.Minute))
		l.wantCosts("45.00 USD", "8.99 EUR", "11.71 EUR", "10.79 EUR", "31.49 EUR + 45.00 USD")

		scope := rights.Scope{Limited: true, ClusterIDs: []string{l.costs().Clusters[1].Cluster.ID}}
		own := managetest.OK(l.Manager.Costs(rights.WithScope(ctx, scope)))(t)
		seesFleet := own.Fleet != nil || own.Orphaned != nil || own.Unassigned != nil
		if seesFleet || len(own.Clusters) != 1 || own.Clusters[0].Monthly.String() != "8.99 EUR" {
			t.Errorf("a user of one cluster sees %+v", own)
		}
	})
}

func TestCostFollowsAScaleBeforeTheNextRefresh(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		l.wantCosts("unknown", "unknown", "unknown", "unknown")

		l.must(nil, l.Manager.RefreshDueBills(t.Context(), time.Minute))
		l.set(groupOf(3))
		l.settle("3 of 3")
		prod := l.costs().Clusters[0]
		if prod.Pools["worker"].String() != "107.97 EUR (incomplete)" || !prod.Monthly.Incomplete || len(prod.Items) != 3 {
			t.Errorf("after the scale: %+v", prod)
		}
		time.Sleep(time.Minute)
		l.must(nil, l.Manager.RefreshDueBills(t.Context(), time.Minute))
		l.wantCosts("107.97 EUR + 1 unknown", "0.00", "0.00", "107.97 EUR + 1 unknown")
	})
}

func TestCostOfAServerWithALostOrderIsOrphaned(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		manager := managetest.OK(l.Store.ManagerID(ctx))(t)
		labels := map[string]string{provider.OrderLabel: "lost", provider.ManagerLabel: manager}
		l.Sim.Cloud.SetLabels(l.addForeignServer("stray", ""), labels)
		l.must(l.Orphans.List(ctx, client.LeftoverFilter{}))
		l.Manager.RefreshBills(ctx)
		l.wantCosts("unknown", "0.00", "5.99 EUR", "5.99 EUR + 1 unknown")
	})
}

func TestCostOfAClusterNamesOnlyTheAccountsOfItsServers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		account := managetest.OK(l.Store.Account(ctx, "cloud"))(t)
		resources := []fleet.BilledResource{{Owner: l.costs().Clusters[0].Cluster.ID, Count: 1}}
		l.must(nil, l.Store.SaveBill(ctx, fleet.Bill{AccountID: account.ID, Resources: resources, Problem: "timeout"}))
		if got := strings.Join(l.costs().Clusters[0].Problems, ""); got != "a Cloud project cannot be read (no data yet)" {
			t.Errorf("got %q", got)
		}
	})
}

type unreadableBill struct{ provider.ResourceDriver }

func (unreadableBill) Billed(context.Context) (fleet.PriceList, []provider.Resource, error) {
	return fleet.PriceList{}, nil, fleet.Errorf(fleet.Unavailable, "maintenance")
}

func TestCostKeepsOldPricesAndReportsTheirAge(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		l.addForeignServer("db", "prod")
		l.Manager.RefreshBills(t.Context())
		l.WrapDriver = func(d provider.Driver) provider.Driver { return unreadableBill{d.(provider.ResourceDriver)} }
		time.Sleep(20 * time.Minute)
		l.must(nil, l.Manager.RefreshDueBills(t.Context(), time.Minute))
		l.wantCosts("5.99 EUR + 1 unknown (incomplete)", "unknown", "unknown", "5.99 EUR + 1 unknown (incomplete)")
		const want = "account cloud cannot be read (its data is 20 min old): maintenance"
		if got := strings.Join(l.costs().Fleet.Problems, "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}

		l.WrapDriver = nil
		l.Sim.Cloud.SetPrice("cx23", 600)
		time.Sleep(time.Minute)
		l.must(nil, l.Manager.RefreshDueBills(t.Context(), time.Minute))
		l.wantCosts("6.50 EUR + 1 unknown", "0.00", "0.00", "6.50 EUR + 1 unknown")
	})
}

func TestCostOfAnIdleProjectTakesFewCalls(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		calls := func() (n int) {
			for _, count := range l.Sim.Cloud.CallCounts(operationtest.CloudToken) {
				n += count.Calls
			}
			return n
		}
		before := calls()
		for range 59 {
			l.must(nil, l.Manager.RefreshDueBills(t.Context(), time.Minute))
			l.costs()
			time.Sleep(time.Minute)
		}
		if got := calls() - before; got != 32 {
			t.Errorf("%d calls in an hour, want 32", got)
		}
	})
}

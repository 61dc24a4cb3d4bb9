package cloud_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func inBubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

func TestAGroupOrdersOnlyWhatWasAgreedAndAllowed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		for monthly, want := range map[string]string{"": "does not confirm that cost", "179.94": "the confirmed cost is 179.94"} {
			change := groupOf(5)
			change.Monthly = monthly
			_, err := l.Pools.Set(ctx, "ada", "prod", "", change)
			operationtest.WantError(t, "five for "+monthly, err, want, "")
		}

		l.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 3})
		if plan := l.set(groupOf(5)); plan.Change.Monthly != "179.95" {
			t.Errorf("five at 35.49 and 0.50 cost %s", plan.Change.Monthly)
		}
		l.settle("3 of 5, limit reached")
		l.pass(40 * time.Minute)
		if g := l.group(); len(l.operationsOf(verb.Order.Kind)) != 1 || !g.NextTry.After(time.Now()) {
			t.Errorf("it is not quiet until its next try: %+v", g)
		}
		l.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{})
		l.settle("5 of 5")
		l.wantLedger("1 2 3 4 5")

		_, err := l.Pools.Set(ctx, "ada", "prod", "", client.WorkerGroupChange{Count: new(3), GroupConsent: client.GroupConsent{Remove: []string{"prod-worker-1"}}})
		operationtest.WantError(t, "two less, with one name", err, "does not list all", "prod-worker-")

		limited := rights.WithCaller(ctx, &rights.Caller{Rights: rights.Set{{Level: rights.Level{Role: rights.Administrator}, ClusterID: l.ClusterRecord(t).ID}}})
		l.must(l.Pools.Preview(limited, "prod", "", client.WorkerGroupChange{Count: new(4)}))
		_, err = l.Pools.Set(limited, "ben", "prod", "", client.WorkerGroupChange{Count: new(6), GroupConsent: client.GroupConsent{Monthly: "999"}})
		operationtest.WantError(t, "more, by the cluster's administrator", err, "requires the role", "")

		// A member is taken away, and its successor would cost more.
		l.Sim.Cloud.SetPrice("cpx32", 4000)
		l.set(client.WorkerGroupChange{ReplaceAfter: "1h"}) // no yes to the new price
		l.SetState(t, "prod-worker-1", fleet.Known)
		l.must(l.Manager.Assign(ctx, "ada", "prod-worker-1", client.AssignmentChange{Cluster: new("")}))
		l.pass(10 * time.Minute)
		l.wantHold("prod-worker-1 left the pool but is still billed")
		if plan := l.set(client.WorkerGroupChange{ReplaceAfter: "2h"}); plan.Order > 0 || plan.Change.Monthly != "" {
			t.Errorf("an unrelated setting buys a successor: %q", plan.Does)
		}
		l.pass(10 * time.Minute)
		l.wantHold("prod-worker-1 left the pool but is still billed")
		_, err = l.Pools.Set(limited, "ben", "prod", "", client.WorkerGroupChange{Count: new(5), GroupConsent: client.GroupConsent{Monthly: "999"}})
		operationtest.WantError(t, "a successor, by the cluster's administrator", err, "requires the role", "")
		l.WaitSuccess(t, l.Start(t, verb.Destroy, "prod-worker-1", `{"yes":true}`).ID)
		l.pass(4 * time.Minute)
		l.wantHold("exceeds the confirmed price")

		// A server of this manager has no order, as after the restore of an older database.
		manager, err := l.Store.ManagerID(ctx)
		l.must(nil, err)
		younger := l.Sim.Cloud.OrderServer(operationtest.CloudToken, "younger", map[string]string{provider.ManagerLabel: manager, provider.OrderLabel: "lost"})
		l.set(client.WorkerGroupChange{Count: new(5)})
		l.pass(10 * time.Minute)
		l.wantHold("has no record of: younger")
		l.wantLedger("-1 2 3 4 5")

		l.Sim.Cloud.SetLabels(younger, nil)
		l.settle("5 of 5")
		l.set(client.WorkerGroupChange{End: true})
		l.pass(10 * time.Minute)
		l.wantLedger("-1 2 3 4 5 6")
	})
}

func TestAPoolChangeNoticesAMemberThatHasJustLeft(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("1 of 1")
		l.WaitSuccess(t, l.Start(t, verb.Leave, "prod-worker-1", `{"yes":true,"pods":"stop"}`).ID)

		plan, err := l.Pools.Preview(t.Context(), "prod", "", client.WorkerGroupChange{ReplaceAfter: "2h"})
		if err != nil || plan.Order > 0 {
			t.Errorf("an unrelated setting announces an order: %q, %v", plan.Does, err)
		}
		l.wantPlan(l.set(client.WorkerGroupChange{Count: new(1)}), "It orders 1", "prod-worker-1 has left the pool")
		l.settle("1 of 1")
		l.wantLedger("1 2")
	})
}

// racingOrders runs race between the first plan of a change and its write.
type racingOrders struct {
	nodepool.Orders
	race func()
}

func (h racingOrders) CheckPurchase(ctx context.Context, p cloud.Purchase) error {
	h.race()
	return h.Orders.CheckPurchase(ctx, p)
}

func TestAPoolChangeSurvivesConcurrentBookkeeping(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.set(groupOf(0))
		plan, err := l.Pools.Preview(ctx, "prod", "", client.WorkerGroupChange{End: true})
		if err != nil || strings.Contains(plan.Does[0], "money") {
			t.Errorf("ending an empty pool: %q, %v", plan.Does, err)
		}

		plan, err = l.Pools.Preview(ctx, "prod", "", client.WorkerGroupChange{Count: new(1)})
		l.must(nil, err)
		l.Pools.Orders = racingOrders{l.Pools.Orders, sync.OnceFunc(func() {
			l.set(client.WorkerGroupChange{ReplaceAfter: "1h"})
		})}
		l.must(l.Pools.Set(ctx, "ada", "prod", "", plan.Change))
		if g := l.group(); g.Count != 1 || g.ReplaceAfter != "1h" {
			t.Errorf("want both changes: %+v", g)
		}
	})
}

func (l *groupLab) wantHold(reason string) {
	l.t.Helper()
	if g := l.group(); !g.NeedsPerson || !strings.Contains(g.Summary, reason) {
		l.t.Fatalf("the group does not wait for a person because of %q: %+v", reason, g)
	}
}

func TestAGroupStopsAfterTwoFailedServers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newGroupLab(t)
		l.InstallSteps[0].Do = func(context.Context, *workflow.Run) error { return workflow.Permanent(errors.New("no image")) }
		l.StartEngine(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("0 of 1, 1 failed, two new servers in a row have failed")
		l.pass(2 * time.Hour)
		l.wantLedger("-1 2")
	})
}

func TestAGroupLeavesAFailedServerThatSomebodyUsesElsewhere(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.InstallSteps[0].Do = func(context.Context, *workflow.Run) error { return workflow.Permanent(errors.New("no image")) }
		l.StartEngine(t, workflow.Options{})
		l.set(groupOf(1))
		l.settle("0 of 1, 1 failed, prod-worker-1 has not joined")
		l.must(l.Manager.CreateCluster(ctx, "ada", client.NewCluster{Name: "test", Endpoint: "https://192.0.2.2:6443"}))
		l.must(l.Manager.Assign(ctx, "ada", "prod-worker-1", client.AssignmentChange{Cluster: new("test"), Role: new(client.Worker)}))
		l.pass(24 * time.Minute)
		if s := l.Server(t, "prod-worker-1"); !s.Assignment.Assigned() {
			t.Errorf("the server has left its new cluster: %+v", s)
		}
	})
}

func TestAGroupKeepsAMemberThatIsReadyBeforeItsTurnToGo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newGroupLab(t)
		l.StartEngine(t, workflow.Options{})
		givenUp := time.Now()
		l.set(groupOf(1))
		l.settle("1 of 1")
		orders, err := l.Store.Orders(ctx, store.OrderFilter{})
		l.must(nil, err)
		l.must(nil, l.Store.Edit(ctx, "give it up", nil, func(e *store.Edit) error {
			g, err := e.LockWorkerGroup(ctx, orders[0].GroupID)
			g.Removals = []fleet.GroupRemoval{{MemberID: orders[0].ID, Actor: "talos-manager", At: givenUp}}
			return errors.Join(err, e.UpdateWorkerGroup(ctx, g))
		}))
		l.settle("1 of 1")
		l.wantLedger("1")
	})
}

func TestAMemberThatIsTakenOverIsNoLongerSaidToStay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newRunningGroupLab(t, workflow.Options{})
		manager, err := l.Store.ManagerID(ctx)
		l.must(nil, err)
		l.Sim.Cloud.SetLabels(l.Machine(t, "old"), map[string]string{provider.ManagerLabel: manager, provider.OrderLabel: "lost"})
		l.set(groupOf(1, "old"))
		l.must(l.Orphans.Adopt(ctx, "ada", "cloud", l.Server(t, "old").ProviderID, client.LeftoverConsent{Name: "old"}))
		plan, err := l.Pools.Preview(ctx, "prod", "", client.WorkerGroupChange{Count: new(0)})
		l.must(nil, err)
		if !slices.Equal(plan.Plan.Consent.Delete, []string{"old"}) || len(l.group().Members) != 1 {
			t.Errorf("the plan is %+v for %+v", plan.Plan, l.group())
		}
	})
}

func TestADeadWorkerIsReplacedOnlyIfAllElseIsWell(t *testing.T) {
	tier.Integration(t, tier.Slow)
	inBubble(t, func(t *testing.T) {
		ctx, l := t.Context(), newRunningGroupLab(t, workflow.Options{})
		l.set(groupOf(2, "old"))
		l.settle("2 of 2")
		dryRun, err := l.Ops.DryRun(ctx, verb.Leave.Kind, "old", nil)
		if !strings.Contains(dryRun.Question.Text, "orders another server") {
			t.Errorf("a leave does not speak of the group: %q, %v", dryRun.Question.Text, err)
		}

		l.hang("old", false)
		l.hang("prod-worker-1", true)
		l.pass(20 * time.Minute)
		l.wantHold("none is replaced")
		faults, _, err := health.Check(ctx, l.Ops, l.ClusterRecord(t))
		if !slices.ContainsFunc(faults, func(f fleet.Fault) bool { return f.Check == "group worker" }) {
			t.Errorf("no fault tells of the group: %v, %v", faults, err)
		}

		// The time in which the manager is cut off does not count.
		l.Machine(t, "old").Reset()
		l.passUntil("one dead worker", func() bool { return l.group().Summary == "1 of 2, 1 not ready" })
		l.FailDial.Store(func(string) bool { return true })
		l.CloseConnections("")
		l.pass(time.Hour)
		l.FailDial.Store(func(string) bool { return false })
		l.pass(4 * time.Minute)
		if all := l.operationsOf(verb.ReplaceWorker.Kind); len(all) > 0 {
			t.Fatalf("it replaces a worker: %+v", all)
		}

		l.addLocalVolume("prod-worker-1")
		op := l.waitForQuestion()
		l.wantLedger("1 2")
		if !strings.Contains(op.Question.Text, "shop/data") || l.Machine(t, "prod-worker-1").IsOn() || l.group().Ready != 2 {
			t.Fatalf("it asks %q of %+v", op.Question.Text, l.group())
		}
		l.must(nil, l.Ops.Approve(ctx, "ada", op.ID, "prod-worker-1"))
		l.settle("2 of 2")
		l.WantLog(t, l.WaitSuccess(t, op.ID), "resetting it once", "the reset did not help")
		l.wantLedger("-1 2")

		l.hang("old", false)
		l.passUntil("a second replacement", func() bool { return len(l.operationsOf(verb.ReplaceWorker.Kind)) == 2 })
		l.settle("2 of 2")
		l.WantLog(t, l.operationsOf(verb.ReplaceWorker.Kind)[0], "old is Ready again after its reset")

		l.Sim.Cloud.DeleteServer(l.Machine(t, "prod-worker-2"))
		l.pass(4 * time.Minute)
		l.settle("2 of 2")
		l.wantLedger("-1 -2 3")
		l.wantNodes("control-plane-1", "old", "prod-worker-3")

		// With approvals, nobody deletes alone: neither a person nor the manager.
		l.must(nil, l.Store.Edit(ctx, "require approval", nil, func(e *store.Edit) error { return e.RequireApproval(ctx, op.ClusterID, true) }))
		_, err = l.Pools.Set(ctx, "ada", "prod", "", client.WorkerGroupChange{GroupConsent: client.GroupConsent{Remove: []string{"old"}}})
		operationtest.WantError(t, "one less", err, "approval", "")
		l.hang("prod-worker-3", true)
		l.must(nil, l.Ops.Approve(ctx, "ada", l.waitForQuestion().ID, "keep"))
		l.pass(4 * time.Minute)
		l.wantLedger("-1 -2 3 4")
	})
}

func (l *groupLab) addLocalVolume(node string) {
	affinity := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}
	l.must(l.Clientset(l.t).Core.PersistentVolumes().Create(l.t.Context(), &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "data"},
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/var/mnt/data"}},
			ClaimRef:               &corev1.ObjectReference{Namespace: "shop", Name: "data"},
			NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
				NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{affinity}}},
			}},
		},
	}, metav1.CreateOptions{}))
}

func (l *groupLab) wantNodes(want ...string) {
	l.t.Helper()
	nodes, err := l.Kube(l.t).Nodes(l.t.Context())
	if !slices.EqualFunc(nodes, want, func(n kube.Node, name string) bool { return n.Name == name }) {
		l.t.Errorf("Kubernetes has %+v, want %q: %v", nodes, want, err)
	}
}

// The manager is killed at random points of a replacement and of removals, and two replicas keep the group.
func TestAGroupDeletesOnlyTheDeadAndTheNamed(t *testing.T) {
	tier.Integration(t, tier.Slow)
	operationtest.EachSeed(t, 1, func(t *testing.T, seed uint64) {
		var mu sync.Mutex
		luck := rand.New(rand.NewPCG(seed, 0))
		crash := func(op fleet.Operation, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if op.Kind != verb.Install.Kind && luck.IntN(6) == 0 {
				return errors.New("killed")
			}
			return nil
		}
		l := newRunningGroupLab(t, workflow.Options{Lease: 3 * time.Second, AfterStep: crash, BeforeWrite: crash})
		l.startSecondReplica()
		l.set(groupOf(2, "old"))
		l.settle("2 of 2")

		l.hang("prod-worker-1", true)
		l.passUntil("a replacement", func() bool { return len(l.operationsOf(verb.ReplaceWorker.Kind)) > 0 })
		l.settle("2 of 2")
		l.wantLedger("-1 2")

		l.hang("prod-worker-2", true)
		l.passUntil("a dead worker", func() bool { return l.group().Ready == 1 })
		if plan := l.set(client.WorkerGroupChange{Count: new(0)}); !slices.Equal(plan.Change.Remove, []string{"prod-worker-2", "old"}) {
			t.Errorf("it removes %q", plan.Change.Remove)
		}
		l.settle("0 of 0")
		l.wantLedger("-1 -2")
		for _, action := range []string{"server.destroy", "server.remove"} {
			all, err := l.Store.AuditEntries(t.Context(), store.AuditFilter{Action: action, Person: "ada.lovelace"})
			if err != nil || len(all) == 0 {
				t.Errorf("%s is not audited under the token's user: %v", action, err)
			}
		}
		l.wantNodes("control-plane-1")
		if all := l.operationsOf(verb.Destroy.Kind); len(all) != 3 || all[0].CreatedAt.Before(all[1].FinishedAt) {
			t.Errorf("the members have not gone one at a time: %+v", all)
		}
	})
}

func (l *groupLab) startSecondReplica() {
	ctx, done := l.t.Context(), make(chan struct{})
	l.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			_ = l.Pools.ReconcileAll(ctx, l.Ops.Paced(4*roundInterval)) // the first replica logs errors
			time.Sleep(l.Ops.Paced(2 * roundInterval))
		}
	}()
}

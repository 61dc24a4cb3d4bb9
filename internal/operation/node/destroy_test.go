package node_test

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const agreed = `{"yes": true}`

// cloudLab is a lab in which some servers count as created by the manager.
type cloudLab struct {
	*operationtest.Lab
	t       *testing.T
	manager string
	api     *hcloud.Client
}

func newCloudLab(t *testing.T, names ...string) cloudLab {
	l := operationtest.New(t)
	l.CreateCluster(t, nil, names)
	manager, err := l.Store.ManagerID(t.Context())
	c := cloudLab{l, t, manager, hcloud.NewClient(hcloud.WithToken(operationtest.CloudToken), hcloud.WithEndpoint(l.Sim.CloudURL()), hcloud.WithHTTPClient(l.HTTP))}
	c.must(err)
	return c
}

func (l cloudLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

func (l cloudLab) label(name, order, manager string) {
	l.Sim.Cloud.SetLabels(l.Machine(l.t, name), map[string]string{provider.OrderLabel: order, provider.ManagerLabel: manager})
}

// own gives servers the manager's labels and an order.
func (l cloudLab) own(names ...string) {
	l.t.Helper()
	for _, name := range names {
		l.label(name, "order-"+name, l.manager)
		l.must(l.takeOver(name))
	}
}

func (l cloudLab) takeOver(name string) error {
	_, err := l.Orphans.Adopt(l.t.Context(), "test", "cloud", strconv.FormatInt(l.Machine(l.t, name).Number, 10), client.LeftoverConsent{Name: name})
	return err
}

func (l cloudLab) order(name string) fleet.Order {
	l.t.Helper()
	found, err := l.Store.Orders(l.t.Context(), store.OrderFilter{ID: "order-" + name})
	l.must(err)
	return found[0]
}

// wantServers compares the project, as the official client lists it.
func (l cloudLab) wantServers(want ...string) {
	l.t.Helper()
	all, err := l.api.Server.All(l.t.Context())
	l.must(err)
	var got []string
	for _, s := range all {
		got = append(got, s.Name)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		l.t.Errorf("the project has %v, want %v", got, want)
	}
}

func (l cloudLab) wantQuestion(v verb.Verb, ref string, texts ...string) {
	l.t.Helper()
	preview, err := l.Ops.DryRun(l.t.Context(), v.Kind, ref, nil)
	l.must(errors.Join(err, preview.Problem))
	for _, text := range texts {
		if !strings.Contains(preview.Question.Text, text) {
			l.t.Errorf("the question lacks %q: %s", text, preview.Question.Text)
		}
	}
}

func (l cloudLab) wantRefusal(v verb.Verb, ref, text, hint string) {
	l.t.Helper()
	_, err := l.Ops.Start(l.t.Context(), "test", v.Kind, ref, []byte(agreed))
	operationtest.WantError(l.t, v.Kind+" "+ref, err, text, hint)
}

// destroy runs a destruction with crashes, and checks that the server's node is gone.
func (l cloudLab) destroy(name, options string) fleet.Operation {
	l.t.Helper()
	op := l.WaitSuccessAfterCrashes(l.t, l.StartAs(l.t, operationtest.CrashActor, verb.Destroy, name, options).ID)
	if _, err := l.Kube(l.t).Node(l.t.Context(), name); fleet.KindOf(err) != fleet.NotFound {
		l.t.Errorf("Kubernetes has node %s, %v", name, err)
	}
	return op
}

func (l cloudLab) wantForgotten(names ...string) {
	l.t.Helper()
	for _, name := range names {
		order := l.order(name)
		if _, err := l.Store.Server(l.t.Context(), name); fleet.KindOf(err) != fleet.NotFound || order.State != fleet.OrderGone {
			l.t.Errorf("%s: its order is %s, its record: %v", name, order.State, err)
		}
		if known, err := l.Store.ServerNames(l.t.Context(), []string{order.ServerID}); known[order.ServerID] != name {
			l.t.Errorf("the operations of %s name %v, %v", name, known, err)
		}
	}
}

func (l cloudLab) leftovers() (lines []string) {
	l.t.Helper()
	all, err := l.Orphans.List(l.t.Context(), client.LeftoverFilter{Account: "cloud"})
	l.must(err)
	for _, item := range all.Items {
		lines = append(lines, item.Kind+" "+item.Name+" "+item.Net)
	}
	return lines
}

func TestARunningNodeIsNotListedAsIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newCloudLab(t, "control-plane-1", "worker-1")
		l.BootNodes(t, "control-plane-1", "worker-1")
		l.own("worker-1")
		_, err := l.Manager.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Cluster: new("")})
		l.must(err)

		for _, want := range []string{"detached-node worker-1", "idle-server worker-1"} {
			if got := l.leftovers(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
				t.Errorf("orphaned: %q, want %s", got, want)
			}
			l.Machine(t, "worker-1").CutPower()
		}
	})
}

func TestAClusterIsDestroyedServerByServer(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-by-hand", "worker-dead", "worker-last"}
		l := newCloudLab(t, names...)
		l.BootNodes(t, names...)
		l.own("control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-dead", "worker-last")
		l.StartEngine(t, operationtest.CrashingEngineOptions())

		l.wantRefusal(verb.DestroyCluster, "prod", "has server worker-by-hand", "detach them first")
		l.wantQuestion(verb.Destroy, "worker-by-hand", "NOT deleted", "account cloud is billed")
		l.WantLog(t, l.destroy("worker-by-hand", agreed), "account cloud is billed")
		if s, _, err := l.api.Server.GetByName(t.Context(), "worker-by-hand"); s == nil || s.Status != hcloud.ServerStatusRunning {
			t.Errorf("the server that was made by hand is %+v, %v", s, err)
		}

		checkWorkerIsDeleted(l, "worker-1")

		l.Machine(t, "worker-dead").CutPower()
		l.wantRefusal(verb.Destroy, "worker-dead", "cannot ask Talos on worker-dead to leave", "server destroy worker-dead --lost")
		l.destroy("worker-dead", `{"yes": true, "lost": true}`)

		l.Sim.Cloud.DeleteServer(l.Machine(t, "control-plane-3"))
		l.must(l.Reconciler.CompareOrders(t.Context()))
		l.wantQuestion(verb.Destroy, "control-plane-3", "no longer exists at Hetzner")
		l.destroy("control-plane-3", agreed)

		l.destroy("control-plane-1", agreed)
		l.WantMembers(t, "control-plane-2")
		if endpoint := l.ClusterRecord(t).Endpoint; !strings.Contains(endpoint, l.Server(t, "control-plane-2").IPv4+":") {
			t.Errorf("the endpoint is %s", endpoint)
		}

		l.wantRefusal(verb.Destroy, "control-plane-2", "the last control plane", "down prod")
		l.wantQuestion(verb.DestroyCluster, "prod", "control-plane-2", "worker-last", "permanently lost")
		l.WaitSuccessAfterCrashes(t, l.StartAs(t, operationtest.CrashActor, verb.DestroyCluster, "prod", agreed).ID)
		l.wantForgotten("control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-dead", "worker-last")
		l.wantServers("worker-by-hand")
		l.must(l.Manager.DeleteCluster(t.Context(), "test", "prod"))
	})
}

// checkWorkerIsDeleted deletes a worker with a volume, although the answer to the deletion is a time-out.
func checkWorkerIsDeleted(l cloudLab, name string) {
	t, m := l.t, l.Machine(l.t, name)
	l.Sim.Cloud.Protect(m, true)
	l.wantRefusal(verb.Destroy, name, "has delete protection", "disable-protection")
	l.Sim.Cloud.Protect(m, false)

	l.Sim.Cloud.AddVolume(m, "data", 100)
	l.Sim.Cloud.AddFloatingIP(m, "shop")
	l.Sim.Cloud.AddSnapshot(m, "friday", 10)
	l.Sim.Cloud.KeepPrimaryIPv4(m)
	l.wantQuestion(verb.Leave, name, "still costs", "server destroy "+name)
	l.wantQuestion(verb.Destroy, name, "Delete server "+name+" at Hetzner?", "volume data (100 GB)", "floating IP shop", "primary IP", "snapshot friday", "9.36 EUR net")

	l.Sim.Cloud.Inject(hetzner.Fault{Method: http.MethodDelete, Path: "/servers/*", Status: http.StatusGatewayTimeout, Applied: true})
	op := l.destroy(name, agreed)
	l.WantLog(t, op, "volume data (100 GB) remains and costs 5.72 EUR net")
	skipsWipe := func(s fleet.OperationStep) bool { return s.NotNeeded && strings.Contains(s.Name, "wipe") }
	if !slices.ContainsFunc(op.Steps, skipsWipe) {
		t.Errorf("a deleted worker is not wiped, but its steps are %+v", op.Steps)
	}
	operationtest.Eventually(t, "the volume to be left over", func() error {
		if all := l.leftovers(); !slices.Contains(all, "volume data 5.72") || !slices.Contains(all, "snapshot friday 0.14") {
			return errors.New(strings.Join(all, ", "))
		}
		return nil
	})
}

func TestACancelledDestructionKeepsTheServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newCloudLab(t, "control-plane-1", "worker-1")
		l.BootNodes(t, "control-plane-1", "worker-1")
		l.own("worker-1")
		l.StartEngineCancellingAfter(t, "move its pods")
		op := l.Wait(t, l.Start(t, verb.Destroy, "worker-1", agreed).ID, time.Minute)
		if order := l.order("worker-1"); op.State != fleet.Cancelled || order.State != fleet.OrderJoined || l.KubeNode(t, "worker-1").Unschedulable {
			t.Errorf("the operation is %s, the order %s, the node %+v", op.State, order.State, l.KubeNode(t, "worker-1"))
		}
		l.wantServers("control-plane-1", "worker-1")

		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		l.wantServers("control-plane-1")
	})
}

func TestServersWithoutAnOrderAreListedAndNotDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newCloudLab(t, "worker-1", "worker-2", "theirs"), t.Context()
		l.StartEngine(t, workflow.Options{})
		l.label("worker-1", "order-worker-1", l.manager)
		l.label("worker-2", "order-worker-2", l.manager)
		l.label("theirs", "order-theirs", "another")
		project, err := cloudproject.Open(ctx, l.Store, l.Lab, "cloud")
		l.must(err)
		alerts := func() int {
			causes, err := manage.LoadCauses(ctx, l.Store, "")
			l.must(err)
			return len(slices.DeleteFunc(causes, func(c condition.Cause) bool { return !strings.Contains(c.Fact, "no order") || len(c.Alarms) == 0 }))
		}

		l.must(l.Reconciler.CompareOrders(ctx))
		if all := l.leftovers(); alerts() != 1 || !slices.Equal(all, []string{"unknown-server worker-1 8.99", "unknown-server worker-2 8.99"}) {
			t.Errorf("%d alerts about %q", alerts(), all)
		}
		operationtest.WantError(t, "ordering", project.CheckAllKnown(ctx, l.Now()), "worker-1", "orphan list cloud")
		l.wantRefusal(verb.Destroy, "worker-1", "has no order for it", "")
		operationtest.WantError(t, "another manager's server", l.takeOver("theirs"), "lacks this manager's labels", "")
		l.must(errors.Join(l.takeOver("worker-1"), l.takeOver("worker-2"), project.CheckAllKnown(ctx, l.Now())))
		if alerts() != 0 {
			t.Error("the alert lasts")
		}
		operationtest.WantError(t, "forgetting a record", l.Manager.RemoveServer(ctx, "test", "worker-1"), "belongs to a cluster", "")

		l.Sim.Cloud.DeleteServer(l.Machine(t, "worker-2"))
		l.Sim.Cloud.Inject(hetzner.Fault{Method: http.MethodGet, Path: "/servers", Status: http.StatusServiceUnavailable})
		if err := l.Reconciler.CompareOrders(ctx); err == nil || l.order("worker-2").State != fleet.OrderJoined {
			t.Errorf("without a list, the order is %s, %v", l.order("worker-2").State, err)
		}
		l.Sim.Cloud.SetLabels(l.Machine(t, "worker-1"), nil)
		l.must(l.Reconciler.CompareOrders(ctx))
		if unlisted, deleted := l.order("worker-1").State, l.order("worker-2").State; unlisted != fleet.OrderJoined || deleted != fleet.OrderGone {
			t.Errorf("the order of a server without labels is %s, that of a deleted one %s", unlisted, deleted)
		}
		l.wantServers("theirs", "worker-1")
	})
}

func TestADeletedServerIsNotRecordedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newCloudLab(t, "worker-1"), t.Context()
		l.StartEngine(t, workflow.Options{})
		l.own("worker-1")
		_, err := l.Manager.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: new(string)})
		l.must(err)
		operationtest.WantError(t, "forgetting a record", l.Manager.RemoveServer(ctx, "test", "worker-1"), "still listed", "")
		l.wantServers("worker-1")
		_, _, err = l.api.PlacementGroup.Create(ctx, hcloud.PlacementGroupCreateOpts{Name: "ours", Type: "spread", Labels: map[string]string{provider.ManagerLabel: l.manager}})
		l.must(err)
		_, _, err = l.api.PlacementGroup.Create(ctx, hcloud.PlacementGroupCreateOpts{Name: "theirs", Type: "spread"})
		l.must(err)

		stale := l.Server(t, "worker-1")
		l.WaitSuccess(t, l.Start(t, verb.Destroy, "worker-1", agreed).ID)
		_, err = l.Store.SyncServers(ctx, stale.AccountID, []fleet.Server{stale}, nil, l.Now())
		l.must(errors.Join(err, l.Reconciler.SyncAll(ctx)))
		l.wantForgotten("worker-1")
		if groups, err := l.api.PlacementGroup.All(ctx); len(groups) != 1 || groups[0].Name != "theirs" {
			t.Errorf("placement groups: %+v, %v", groups, err)
		}
	})
}

// Calls fail before or after they took effect, the manager is killed at random, and somebody changes a server's labels.
func TestOnlyServersOfOrdersAreEverDeleted(t *testing.T) {
	operationtest.EachSeed(t, 3, func(t *testing.T, seed uint64) {
		ours, others := []string{"worker-1", "worker-2", "worker-3"}, []string{"by-hand", "theirs", "copied", "unordered", "reborn", "relabelled"}
		l, ctx := newCloudLab(t, slices.Concat(ours, others)...), t.Context()
		l.own(append(slices.Clone(ours), "reborn", "relabelled")...)
		l.label("theirs", "order-worker-1", "another")
		l.label("copied", "order-worker-2", l.manager)
		l.label("unordered", "order-unordered", l.manager)
		reborn := l.order("reborn")
		reborn.ServerCreatedAt = reborn.ServerCreatedAt.Add(-time.Hour)
		l.must(l.Store.UpdateOrder(ctx, reborn.State, reborn))
		operationtest.WantError(t, "copied labels", l.takeOver("copied"), "has the labels of server worker-2", "")

		var mu sync.Mutex
		random, relabelledID := rand.New(rand.NewPCG(seed, 0)), l.ServerID(t, "relabelled")
		relabel := sync.OnceFunc(func() { l.label("relabelled", "order-relabelled", "another") })
		relabelAfter := []string{"ask before it begins", "look at the server", "take it out of etcd"}[seed%3]
		kill := func(op fleet.Operation, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if op.State != fleet.Running || random.IntN(6) > 0 {
				return nil
			}
			if random.IntN(2) == 0 {
				l.Sim.Cloud.Inject(hetzner.Fault{Method: http.MethodGet, Path: "/servers/*", Status: []int{http.StatusBadGateway, http.StatusNotFound}[random.IntN(2)]})
			}
			return errors.New("killed")
		}
		l.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.Flaky, f.Seed = 0.6, seed })
		l.StartEngine(t, workflow.Options{Lease: 2 * time.Second, BeforeWrite: kill, AfterStep: func(op fleet.Operation, step string) error {
			if op.ServerID == relabelledID && step == relabelAfter {
				relabel()
			}
			return kill(op, step)
		}})

		for _, name := range slices.Concat(others, ours) {
			l.Sim.Cloud.ClearFaults()
			op, err := l.Ops.Start(ctx, "test", verb.Destroy.Kind, name, []byte(agreed))
			for tries := 0; err == nil && tries < 5 && l.Wait(t, op.ID, 10*time.Minute).State == fleet.Failed && slices.Contains(ours, name); tries++ {
				l.Retry(t, op.ID)
			}
		}
		l.Sim.Cloud.ClearFaults()
		l.wantServers(others...)
		l.wantForgotten(ours...)
	})
}

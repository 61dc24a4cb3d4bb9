package cloud_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// roundInterval is the simulated time between two rounds of the reconciler.
const roundInterval = 2 * time.Minute

// A groupLab is a manager whose cluster "prod" has a group of workers.
type groupLab struct {
	*operationtest.Lab
	t        *testing.T
	hasNodes bool
}

// newGroupLab returns a lab without an engine. Its installs only mark their servers as Ready, and no node runs.
func newGroupLab(t *testing.T) *groupLab {
	l := &groupLab{Lab: operationtest.New(t), t: t}
	l.Manager.QuickSecrets, l.Pools.Workloads = true, managetest.NoWorkloads{}
	l.InstallSteps = []workflow.Step{{Name: "check the records", Do: func(ctx context.Context, run *workflow.Run) error {
		s, err := l.Store.Server(ctx, run.Operation().ServerID)
		if err != nil {
			return err
		}
		return l.Ops.SetServerState(ctx, s, fleet.Ready)
	}}}
	l.must(l.Manager.AddAccount(t.Context(), "ada", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}))
	l.must(l.Manager.CreateCluster(t.Context(), "ada", client.NewCluster{Name: "prod", Endpoint: "https://192.0.2.1:6443"}))
	assignControlPlane(t, l.Lab)
	return l
}

// newRunningGroupLab returns a lab with a control plane, the hand-made worker "old", and real installs.
func newRunningGroupLab(t *testing.T, o workflow.Options) *groupLab {
	return &groupLab{Lab: operationtest.NewWithRunningCluster(t, o, "control-plane-1", "old"), t: t, hasNodes: true}
}

func (l *groupLab) must(_ any, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

func groupOf(count int, add ...string) client.WorkerGroupChange {
	return client.WorkerGroupChange{Type: "cpx32", Locations: []string{"fsn1", "nbg1"}, Count: &count, ReplaceAfter: "10m", Add: add}
}

// set says yes to the preview of a change.
func (l *groupLab) set(change client.WorkerGroupChange) client.WorkerGroupPlan {
	l.t.Helper()
	plan, err := l.Pools.Preview(l.t.Context(), "prod", "", change)
	l.must(nil, err)
	ctx := rights.WithCaller(l.t.Context(), &rights.Caller{Person: "ada.lovelace", Token: "ada", Rights: rights.All()})
	l.must(l.Pools.Set(ctx, "ada", "prod", "", plan.Change))
	return plan
}

func (l *groupLab) group() client.WorkerGroup {
	l.t.Helper()
	all, err := l.Pools.List(l.t.Context(), "prod")
	l.must(nil, err)
	return all[0]
}

// pass lets simulated time pass while the reconciler runs. Like it, this goes on after errors.
func (l *groupLab) pass(d time.Duration) {
	for ctx := l.t.Context(); d > 0; d -= roundInterval {
		if l.hasNodes {
			_ = l.Reconciler.ReconcileNodes(ctx)
		}
		_ = l.Cloud.KeepOrders(ctx)
		if err := l.Pools.ReconcileAll(ctx, l.Ops.Paced(4*roundInterval)); err != nil {
			l.t.Log(err)
		}
		time.Sleep(l.Ops.Paced(roundInterval))
	}
}

func (l *groupLab) passUntil(what string, done func() bool) {
	l.t.Helper()
	for rounds := 0; !done(); rounds++ {
		if rounds == 60 {
			for _, op := range l.operationsOf("") {
				l.LogOperation(l.t, op)
			}
			l.t.Fatalf("waited in vain for %s: %+v", what, l.group())
		}
		l.pass(roundInterval)
	}
}

// settle waits until no operation is active, and the group has the summary.
func (l *groupLab) settle(summary string) {
	l.t.Helper()
	l.passUntil(summary, func() bool {
		return l.group().Summary == summary && !slices.ContainsFunc(l.operationsOf(""), func(op fleet.Operation) bool { return !op.State.IsFinal() })
	})
}

func (l *groupLab) operationsOf(kind string) []fleet.Operation {
	all, err := l.Store.Operations(l.t.Context(), store.OperationFilter{Kind: kind})
	l.must(nil, err)
	return all
}

func (l *groupLab) waitForQuestion() fleet.Operation {
	l.t.Helper()
	l.passUntil("a question", func() bool {
		all := l.operationsOf(verb.ReplaceWorker.Kind)
		return len(all) > 0 && all[0].State == fleet.Asking
	})
	return l.operationsOf(verb.ReplaceWorker.Kind)[0]
}

// wantLedger checks the numbers of all servers that Hetzner has made for the group. A deleted one has a minus sign.
func (l *groupLab) wantLedger(want string) {
	l.t.Helper()
	var got []string
	for _, e := range l.Sim.Cloud.Ledger(operationtest.CloudToken) {
		name := strings.TrimPrefix(e.Name, "prod-worker-")
		if !e.Exists() {
			got = append(got, "-"+name)
		} else if name != e.Name {
			got = append(got, name)
		}
	}
	slices.SortFunc(got, func(a, b string) int { return fleet.CompareNames(strings.Trim(a, "-"), strings.Trim(b, "-")) })
	if strings.Join(got, " ") != want {
		l.t.Fatalf("Hetzner has made %q, want %q: %+v", got, want, l.group())
	}
}

// hang makes a machine silent while it is on. With forGood, no reset helps.
func (l *groupLab) hang(name string, forGood bool) {
	m := l.Machine(l.t, name)
	m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = true })
	m.Reset()
	time.Sleep(l.Ops.Paced(2 * time.Minute))
	m.SetFaults(func(f *world.Faults) { f.TalosBootHangs = forGood })
}

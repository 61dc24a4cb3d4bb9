package operationtest

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Start starts an operation on a server or cluster. options is JSON.
func (l *Lab) Start(t *testing.T, v verb.Verb, ref, options string) fleet.Operation {
	t.Helper()
	return l.StartAs(t, "test", v, ref, options)
}

// StartAs is like Start for another actor, such as CrashActor.
func (l *Lab) StartAs(t *testing.T, actor string, v verb.Verb, ref, options string) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(t.Context(), actor, v.Kind, ref, []byte(options))
	if err != nil {
		t.Fatalf("%s %s: %v; %s", v.Kind, ref, err, fleet.HintOf(err))
	}
	return op
}

// StartInstall starts an install with the default options.
func (l *Lab) StartInstall(t *testing.T, name string) fleet.Operation {
	t.Helper()
	op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return op
}

// StartPushInstall starts an install that wipes the disk and pushes the config.
func (l *Lab) StartPushInstall(t *testing.T, name string) fleet.Operation {
	t.Helper()
	op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{Delivery: fleet.Push, Wipe: true})
	if err != nil {
		t.Fatal(err)
	}
	return op
}

// StartRescue starts a boot of the rescue system.
func (l *Lab) StartRescue(t *testing.T, name string) fleet.Operation {
	t.Helper()
	op, err := l.InstallOps.Rescue(t.Context(), "test", name)
	if err != nil {
		t.Fatal(err)
	}
	return op
}

// LastBootstrap returns the newest bootstrap operation of a cluster.
func (l *Lab) LastBootstrap(t *testing.T, c fleet.Cluster) fleet.Operation {
	t.Helper()
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: c.ID, Kind: verb.Bootstrap.Kind, Limit: 1})
	if err != nil || len(all) == 0 {
		t.Fatalf("no bootstrap: %v", err)
	}
	return all[0]
}

// LeaveAndVerify takes a node out of its cluster, and checks that the records, Kubernetes and etcd no longer have it.
func (l *Lab) LeaveAndVerify(t *testing.T, actor, name, options string) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(t.Context(), actor, verb.Leave.Kind, name, []byte(options))
	if err != nil {
		t.Fatalf("%s: %v; %s", name, err, fleet.HintOf(err))
	}
	op = l.WaitSuccessAfterCrashes(t, op.ID)
	s, err := l.Store.Server(t.Context(), name)
	if err != nil || s.State != fleet.Known || s.Assignment.Assigned() {
		t.Errorf("%s is %s in cluster %q, %v", name, s.State, s.Assignment.ClusterID, err)
	}
	k := l.Kube(t)
	if _, err := k.Node(t.Context(), name); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("Kubernetes has node %s, %v", name, err)
	}
	for _, m := range l.EtcdStatus(t).Members {
		if m.Hostname == name {
			t.Errorf("etcd has member %s", name)
		}
	}
	return op
}

// WaitReplaced waits until the operation has replaced oldServer, and checks that etcd keeps its quorum meanwhile.
func (l *Lab) WaitReplaced(t *testing.T, op fleet.Operation, oldServer string) {
	t.Helper()
	var err error
	for n := 0; !op.State.IsFinal(); n++ {
		if n%10 == 0 {
			if h := l.EtcdStatus(t).Health; h.Running < h.Quorum {
				l.LogOperation(t, op)
				t.Fatalf("at %q, etcd has %d of %d members, and needs %d", op.Step, h.Running, h.Voters, h.Quorum)
			}
		}
		if strings.Contains(op.WaitingFor, "your input on") {
			l.approveSuccessorDisk(t, op)
		}
		if n > 6000 {
			l.LogOperation(t, op)
			t.Fatalf("it stands at %q, and waits for %s", op.Step, op.WaitingFor)
		}
		time.Sleep(100 * time.Millisecond)
		if op, err = l.Store.Operation(t.Context(), op.ID); err != nil {
			t.Fatal(err)
		}
	}
	l.WaitSuccess(t, op.ID)
	if s := l.Server(t, oldServer); s.State != fleet.Known || s.Assignment.Assigned() {
		t.Errorf("%s is %s, and in cluster %q", oldServer, s.State, s.Assignment.ClusterID)
	}
}

// approveSuccessorDisk answers the disk question of the new server's install.
func (l *Lab) approveSuccessorDisk(t *testing.T, op fleet.Operation) {
	t.Helper()
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID, States: []fleet.OperationState{fleet.Asking}})
	if err != nil {
		t.Fatal(err)
	}
	for _, install := range all {
		if err := l.Ops.Approve(t.Context(), "test", install.ID, install.Question.ExampleAnswer()); err != nil {
			t.Fatal(err)
		}
	}
}

// RolloutSummary returns the progress of a roll-out as text: "worker-1 done, worker-2 under way".
func (l *Lab) RolloutSummary(t *testing.T, id string) string {
	t.Helper()
	r, err := rollout.New(l.Ops).State(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, n := range r.Nodes {
		all = append(all, strings.TrimSpace(n.Name+" "+string(n.Status)))
	}
	return strings.Join(all, ", ")
}

// Children returns the operations that an operation has started.
func (l *Lab) Children(t *testing.T, id string) []fleet.Operation {
	t.Helper()
	all, err := l.Store.ChildOperations(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// RunToStep starts an operation, and waits until it has reached a step or has ended.
func (l *Lab) RunToStep(t *testing.T, kind, name, options, step string) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(t.Context(), "test", kind, name, []byte(options))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return op.Step == step || op.State.IsFinal() })
	return op
}

func (l *Lab) Retry(t *testing.T, id string) {
	t.Helper()
	if err := l.Ops.Retry(t.Context(), "test", id); err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

// TryStart starts an operation of any kind, installs included, and returns the error if it is refused.
func (l *Lab) TryStart(t testing.TB, kind, name, options string) (fleet.Operation, error) {
	if kind == verb.Install.Kind {
		return l.InstallOps.Install(t.Context(), "test", name, install.Options{})
	}
	return l.Ops.Start(t.Context(), "test", kind, name, []byte(options))
}

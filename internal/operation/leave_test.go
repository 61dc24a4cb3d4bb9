package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// Nodes are wiped, and leave their cluster until one control plane is left. The program dies after each step.
func TestNodesAreWipedAndLeaveTheirCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"}
		c := l.cluster(t, nil, names)
		l.engine(t, workflow.Options{AfterStep: diesOnce(), Lease: 6 * time.Second})
		var installs []fleet.Operation
		for _, name := range names {
			installs = append(installs, l.install(t, name))
		}
		for _, op := range installs {
			l.succeeds(t, op.ID)
		}
		l.succeeds(t, l.bootstrap(t, c).ID)

		l.wipes(t, "worker-1")
		l.leaves(t, unlucky, "worker-1", `{"yes": true}`)
		l.diesAndLeaves(t, "control-plane-3")
		l.leaves(t, unlucky, "control-plane-2", `{"yes": true}`)
		_, err := l.ops.Start(t.Context(), "test", verb.Leave.Kind, "control-plane-1", nil)
		refuses(t, "the last control plane", err, "the last control plane", "talos-manager server reset control-plane-1 --lose-quorum")
		l.ends(t, "control-plane-1")
		l.joinsAnother(t, "worker-1")
	})
}

// wipes has a node lose one volume, and come back; then all of them, and be installed again.
func (l *lab) wipes(t *testing.T, name string) {
	t.Helper()
	reset := func(actor, options string) fleet.Operation {
		t.Helper()
		op, err := l.ops.Start(t.Context(), actor, verb.Reset.Kind, name, []byte(options))
		if err != nil {
			t.Fatalf("%v; %s", err, fleet.HintOf(err))
		}
		return op
	}
	_, err := l.ops.Start(t.Context(), "test", verb.Reset.Kind, name, []byte(`{"volumes": "u-data"}`))
	refuses(t, "a volume that is not there", err, `no volume "u-data"`, "EPHEMERAL, STATE")
	_, err = l.ops.Start(t.Context(), "test", verb.Reset.Kind, name, []byte(`{"disks": "serial:X", "volumes": "none"}`))
	refuses(t, "a disk that is not there", err, `no other disk "serial:X"`, "beside its system disk")

	op := reset("test", `{"volumes": "EPHEMERAL"}`)
	if op = l.finish(t, op.ID, 30*time.Second); op.State != fleet.Asking || !strings.Contains(op.Question.Text, "Talos deletes EPHEMERAL (") || !strings.Contains(op.Question.Text, "These volumes stay: STATE") {
		t.Fatalf("it is %s, and asks %q", op.State, op.Question.Text)
	}
	if err := l.ops.Approve(t.Context(), "test", op.ID, name); err != nil {
		t.Fatal(err)
	}
	l.succeeds(t, op.ID)
	if n := l.node(t, name); !n.Ready || n.Unschedulable || !l.logSays(t, op.ID, "back with empty volumes") {
		t.Errorf("without EPHEMERAL it is Ready %v, unschedulable %v", n.Ready, n.Unschedulable)
	}

	op = reset("test", `{"yes": true}`)
	workflowtest.Await(t, l.store, op.ID, 60*time.Second, func(op fleet.Operation) bool { return op.Step == "wait until it is wiped" })
	l.machine(t, name).PowerCut() // before anything is deleted
	l.machine(t, name).PowerOn()
	if op = l.finish(t, op.ID, 60*time.Second); op.State != fleet.Failed || !strings.Contains(op.Error, "is not wiped: it has rebooted, and runs as the same node") {
		l.dump(t, op)
		t.Fatalf("it came back with its data, and its reset is %s: %s", op.State, op.Error)
	}
	if l.node(t, name).Unschedulable {
		t.Error("it came back, and takes no pods")
	}
	if err := l.ops.Retry(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	l.succeeds(t, op.ID)
	s, err := l.store.Server(t.Context(), name)
	if err != nil || s.State != fleet.Known || !s.Assignment.Assigned() {
		t.Errorf("wiped, it is %s in cluster %q, %v", s.State, s.Assignment.ClusterID, err)
	}
	l.installsAgain(t, name)
}

// installsAgain installs a server with an old Talos of ours on its disk.
func (l *lab) installsAgain(t *testing.T, name string) {
	t.Helper()
	op, err := l.ops.Install(t.Context(), "test", name, install.Options{DiskPolicy: fleet.WipeOurs})
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.succeeds(t, op.ID)
}

// ends wipes the last control plane of a cluster, with all of its disk.
func (l *lab) ends(t *testing.T, name string) {
	t.Helper()
	op, err := l.ops.Start(t.Context(), unlucky, verb.Reset.Kind, name, []byte(`{"yes": true, "wholeDisk": true, "loseQuorum": true}`))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.survives(t, op.ID)
	if m := l.machine(t, name); m.On() || !l.logSays(t, op.ID, "it is off") {
		t.Errorf("with nothing to boot, it is on: %v", m.On())
	}
	if _, err := l.manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: new(string)}); err != nil {
		t.Error(err)
	}
	if err := l.manager.DeleteCluster(t.Context(), "test", "prod"); err != nil {
		t.Error(err)
	}
}

// joinsAnother makes a server that is free the control plane of a new cluster.
func (l *lab) joinsAnother(t *testing.T, name string) {
	t.Helper()
	bundle, err := secrets()
	if err != nil {
		t.Fatal(err)
	}
	c, err := l.manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "next", Endpoint: "https://" + l.machine(t, name).IPv4.String() + ":6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: &c.Name, Role: new(client.ControlPlane)}); err != nil {
		t.Fatal(err)
	}
	l.installsAgain(t, name)
	if s, err := l.store.Server(t.Context(), name); err != nil || s.State != fleet.Ready || s.Assignment.ClusterID != c.ID {
		t.Errorf("it is %s, %v", s.State, err)
	}
}

// leaves has a node leave, and looks that nobody knows it any more.
func (l *lab) leaves(t *testing.T, actor, name, options string) fleet.Operation {
	t.Helper()
	op, err := l.ops.Start(t.Context(), actor, verb.Leave.Kind, name, []byte(options))
	if err != nil {
		t.Fatalf("%s: %v; %s", name, err, fleet.HintOf(err))
	}
	op = l.survives(t, op.ID)
	s, err := l.store.Server(t.Context(), name)
	if err != nil || s.State != fleet.Known || s.Assignment.Assigned() {
		t.Errorf("%s is %s in cluster %q, %v", name, s.State, s.Assignment.ClusterID, err)
	}
	k := l.kubernetes(t)
	if _, err := k.Node(t.Context(), name); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("Kubernetes has node %s, %v", name, err)
	}
	for _, m := range l.etcd(t).Members {
		if m.Hostname == name {
			t.Errorf("etcd has member %s", name)
		}
	}
	return op
}

// diesAndLeaves takes a control plane out that is lost. While it answers, that is refused.
func (l *lab) diesAndLeaves(t *testing.T, name string) {
	t.Helper()
	const lost = `{"yes": true, "lost": true}`
	_, err := l.ops.Start(t.Context(), "test", verb.Leave.Kind, name, []byte(lost))
	refuses(t, "one that answers", err, "is not lost", "talos-manager server leave "+name)
	l.machine(t, name).PowerCut()
	_, err = l.ops.Start(t.Context(), "test", verb.Leave.Kind, name, nil)
	refuses(t, "one that does not answer", err, "cannot be asked to leave", "talos-manager server leave "+name+" --lost")
	l.leaves(t, "test", name, lost)
	if s, err := l.store.Server(t.Context(), name); err != nil || !strings.Contains(s.StateWhy, "It was lost as a node") {
		t.Errorf("nobody says what is still on it: %q, %v", s.StateWhy, err)
	}
}

package operation_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// Other servers take the place of a worker, of a control plane that runs, and of one that is lost. The program dies after each step, and etcd
// has its quorum at every moment.
func TestServersTakeThePlaceOfNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		for _, name := range []string{"spare-1", "spare-2", "spare-3"} {
			l.sim.AddCloud(token, name)
		}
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

		l.replacesAWorker(t)
		l.replacesAPlane(t)
		l.replacesTheLost(t)
		l.keepsItsName(t)
	})
}

func (l *lab) beginsToReplace(t *testing.T, old, options string) fleet.Operation {
	t.Helper()
	op, err := l.ops.Start(t.Context(), unlucky, verb.Replace.Kind, old, []byte(options))
	if err != nil {
		t.Fatalf("%s: %v; %s", old, err, fleet.HintOf(err))
	}
	return op
}

// replaced waits until a server has the place of another one. Meanwhile, etcd has its quorum.
func (l *lab) replaced(t *testing.T, op fleet.Operation, old string) {
	t.Helper()
	var err error
	for n := 0; !op.State.Final(); n++ {
		if n%10 == 0 {
			if h := l.etcd(t).Health; h.Running < h.Quorum {
				l.dump(t, op)
				t.Fatalf("at %q, etcd has %d of %d members, and needs %d", op.Step, h.Running, h.Voters, h.Quorum)
			}
		}
		if strings.Contains(op.WaitingFor, "an answer to the question of") {
			l.agrees(t, op)
		}
		if n > 6000 {
			l.dump(t, op)
			t.Fatalf("it stands at %q, and waits for %s", op.Step, op.WaitingFor)
		}
		time.Sleep(100 * time.Millisecond)
		if op, err = l.store.Operation(t.Context(), op.ID); err != nil {
			t.Fatal(err)
		}
	}
	l.succeeds(t, op.ID)
	if s := l.server(t, old); s.State != fleet.Known || s.Assignment.Assigned() {
		t.Errorf("%s is %s, and in cluster %q", old, s.State, s.Assignment.ClusterID)
	}
}

// members wants these in etcd, each with its vote.
func (l *lab) members(t *testing.T, want ...string) {
	t.Helper()
	var names []string
	e := l.etcd(t)
	for _, m := range e.Members {
		if m.Running && !m.Learner {
			names = append(names, m.Hostname)
		}
	}
	if !slices.Equal(names, want) || len(e.Members) != len(want) {
		t.Errorf("etcd has %v of %d members, want %v", names, len(e.Members), want)
	}
}

func (l *lab) replacesAWorker(t *testing.T) {
	t.Helper()
	if err := l.kubernetes(t).SetLabels(t.Context(), "worker-1", map[string]string{"disk": "ssd"}); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ why, options, text, hint string }{
		{"nobody", `{}`, "no server is named", "server replace worker-1 --with=NAME"},
		{"a node", `{"with": "control-plane-1"}`, "runs as a node", "server list"},
		{"one that answers", `{"with": "spare-1", "lost": true}`, "is not lost", "server replace worker-1 --with=spare-1"},
	} {
		_, err := l.ops.Start(t.Context(), "test", verb.Replace.Kind, "worker-1", []byte(tc.options))
		refuses(t, tc.why, err, tc.text, tc.hint)
	}

	if err := rescuehost.WriteRAIDMember(l.machine(t, "spare-1").Disks[0], 0, 8<<30, "rescue:0", 1, 2); err != nil {
		t.Fatal(err)
	}
	op := l.beginsToReplace(t, "worker-1", `{"with": "spare-1", "yes": true}`)
	l.asksForSpare(t, op)
	l.replaced(t, op, "worker-1")
	if n := l.node(t, "spare-1"); !n.Ready || n.Unschedulable || n.Labels["disk"] != "ssd" {
		t.Errorf("the new node: Ready %v, unschedulable %v, labels %v", n.Ready, n.Unschedulable, n.Labels)
	}
	if _, err := l.kubernetes(t).Node(t.Context(), "worker-1"); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("Kubernetes has the old node: %v", err)
	}
}

// asksForSpare has the install of the new server ask about its disk. Who cancels that has changed nothing, and can go on.
func (l *lab) asksForSpare(t *testing.T, op fleet.Operation) {
	t.Helper()
	asks := func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "question of spare-1") }
	workflowtest.Await(t, l.store, op.ID, 15*time.Minute, asks)
	all, err := l.store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID})
	if err != nil || len(all) != 1 {
		t.Fatalf("%d operations, %v", len(all), err)
	}
	if err := l.ops.Cancel(t.Context(), "test", all[0].ID); err != nil {
		t.Fatal(err)
	}
	op = workflowtest.Await(t, l.store, op.ID, 15*time.Minute, workflowtest.Final)
	if op.State != fleet.Failed || !strings.Contains(op.Hint, "talos-manager operation retry "+op.ID) || l.server(t, "worker-1").State != fleet.Ready {
		t.Errorf("it is %s: %s; %s", op.State, op.Error, op.Hint)
	}

	if err := l.ops.Retry(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	workflowtest.Await(t, l.store, op.ID, 15*time.Minute, asks)
}

// agrees answers what the install of the new server asks about its disk.
func (l *lab) agrees(t *testing.T, op fleet.Operation) {
	t.Helper()
	all, err := l.store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID, States: []fleet.OperationState{fleet.Asking}})
	if err != nil {
		t.Fatal(err)
	}
	for _, install := range all {
		if err := l.ops.Approve(t.Context(), "test", install.ID, install.Question.Accepted()); err != nil {
			t.Fatal(err)
		}
	}
}

// replacesAPlane replaces the control plane that the endpoint of the cluster leads to.
func (l *lab) replacesAPlane(t *testing.T) {
	t.Helper()
	f, err := l.ops.Foresee(t.Context(), verb.Replace.Kind, "control-plane-1", []byte(`{"with": "spare-2"}`))
	if err != nil || f.Problem != nil {
		t.Fatalf("%v, %v; %s", err, f.Problem, fleet.HintOf(f.Problem))
	}
	for _, text := range []string{
		"First: spare-2 becomes a control plane of cluster prod", "Then: control-plane-1 leaves the cluster",
		"now 3 of 3 members run, 2 are needed; when spare-2 has joined 4 of 4 members run, 3 are needed; at the end 3 of 3", "is an address of control-plane-1",
	} {
		if !strings.Contains(f.Question.Text, text) {
			t.Errorf("the plan does not say %q: %s", text, f.Question.Text)
		}
	}

	l.replaced(t, l.beginsToReplace(t, "control-plane-1", `{"with": "spare-2", "yes": true}`), "control-plane-1")
	l.members(t, "control-plane-2", "control-plane-3", "spare-2")
	c, err := l.store.Cluster(t.Context(), "prod")
	if next := l.server(t, "spare-2"); err != nil || c.Endpoint != "https://"+next.IPv4+":6443" {
		t.Errorf("the endpoint is %s, %v", c.Endpoint, err)
	}
}

// replacesTheLost gives the name of a lost control plane to another server.
func (l *lab) replacesTheLost(t *testing.T) {
	t.Helper()
	l.machine(t, "control-plane-2").PowerCut()
	_, err := l.ops.Start(t.Context(), "test", verb.Replace.Kind, "control-plane-2", []byte(`{"with": "spare-3"}`))
	refuses(t, "one that does not answer", err, "cannot be asked to leave", "server replace control-plane-2 --with=spare-3 --lost")
	_, err = l.ops.Start(t.Context(), "test", verb.Replace.Kind, "control-plane-3", []byte(`{"with": "spare-3"}`))
	refuses(t, "one that lives while another is lost", err, "is not well", "etcd status prod")

	l.replaced(t, l.beginsToReplace(t, "control-plane-2", `{"with": "spare-3", "lost": true, "keepName": true, "yes": true}`), "control-plane-2")
	l.members(t, "control-plane-2", "control-plane-3", "spare-2")
	if s := l.server(t, "spare-3"); s.State != fleet.Ready || s.Hostname() != "control-plane-2" {
		t.Errorf("the new one is %s, and called %s", s.State, s.Hostname())
	}
}

// keepsItsName has a server that was replaced take a place again, under the name of a node that runs: that one leaves first.
func (l *lab) keepsItsName(t *testing.T) {
	t.Helper()
	op := l.beginsToReplace(t, "spare-1", `{"with": "worker-1", "keepName": true, "yes": true}`)
	workflowtest.Await(t, l.store, op.ID, 15*time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "question of worker-1") })
	if n := l.node(t, "spare-1"); !n.Ready || n.Unschedulable {
		t.Errorf("while its successor asks, the old node is %+v", n)
	}
	l.replaced(t, op, "spare-1")
	if s, n := l.server(t, "worker-1"), l.node(t, "spare-1"); s.State != fleet.Ready || s.Hostname() != "spare-1" || !n.Ready || n.Unschedulable || n.Labels["disk"] != "ssd" {
		t.Errorf("the new one is %s, and called %s; its node is %+v", s.State, s.Hostname(), n)
	}
}

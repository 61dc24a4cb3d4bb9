package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// A worker, a running control plane and a lost one are replaced. The manager crashes after each step, and etcd keeps its quorum
// throughout.
func TestServersReplaceNodes(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		for _, name := range []string{"spare-1", "spare-2", "spare-3"} {
			l.Sim.AddCloud(operationtest.CloudToken, name)
		}
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"}
		l.CreateCluster(t, nil, names)
		l.BootNodes(t, names...)
		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second})

		checkReplaceWorker(t, l)
		checkReplaceControlPlane(t, l)
		checkReplaceLostNode(t, l)
		checkReplaceKeepingName(t, l)
	})
}

func checkReplaceWorker(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	if err := l.Kube(t).SetLabels(t.Context(), "worker-1", map[string]string{"disk": "ssd"}); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ why, options, text, hint string }{
		{"nobody", `{}`, "no replacement server specified", "server replace worker-1 --with=NAME"},
		{"a node", `{"with": "control-plane-1"}`, "is a running node", "server list"},
		{"one that answers", `{"with": "spare-1", "lost": true}`, "is not lost", "server replace worker-1 --with=spare-1"},
	} {
		_, err := l.Ops.Start(t.Context(), "test", verb.Replace.Kind, "worker-1", []byte(tc.options))
		operationtest.WantError(t, tc.why, err, tc.text, tc.hint)
	}

	if err := rescuehost.WriteRAIDMember(l.Machine(t, "spare-1").Disks[0], 0, 8<<30, "rescue:0", 1, 2); err != nil {
		t.Fatal(err)
	}
	op := l.StartAs(t, operationtest.CrashActor, verb.Replace, "worker-1", `{"with": "spare-1", "yes": true}`)
	checkSuccessorDiskQuestion(t, l, op)
	l.WaitReplaced(t, op, "worker-1")
	if n := l.KubeNode(t, "spare-1"); !n.Ready || n.Unschedulable || n.Labels["disk"] != "ssd" {
		t.Errorf("the new node: Ready %v, unschedulable %v, labels %v", n.Ready, n.Unschedulable, n.Labels)
	}
	if _, err := l.Kube(t).Node(t.Context(), "worker-1"); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("Kubernetes has the old node: %v", err)
	}
}

// checkSuccessorDiskQuestion makes the new server's install ask about its disk. Cancelling there changes nothing, and the
// operation can be retried.
func checkSuccessorDiskQuestion(t *testing.T, l *operationtest.Lab, op fleet.Operation) {
	t.Helper()
	asks := func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "your input on spare-1") }
	l.WaitUntil(t, op.ID, 15*time.Minute, asks)
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{ParentID: op.ID})
	if err != nil || len(all) != 1 {
		t.Fatalf("%d operations, %v", len(all), err)
	}
	if err := l.Ops.Cancel(t.Context(), "test", all[0].ID); err != nil {
		t.Fatal(err)
	}
	op = l.WaitUntil(t, op.ID, 15*time.Minute, workflowtest.IsFinal)
	if op.State != fleet.Failed || !strings.Contains(op.Hint, "talos-manager operation retry "+op.ID) || l.Server(t, "worker-1").State != fleet.Ready {
		t.Errorf("it is %s: %s; %s", op.State, op.Error, op.Hint)
	}

	if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	l.WaitUntil(t, op.ID, 15*time.Minute, asks)
}

// checkReplaceControlPlane replaces the control plane that the cluster's endpoint points to.
func checkReplaceControlPlane(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	f, err := l.Ops.DryRun(t.Context(), verb.Replace.Kind, "control-plane-1", []byte(`{"with": "spare-2"}`))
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

	l.WaitReplaced(t, l.StartAs(t, operationtest.CrashActor, verb.Replace, "control-plane-1", `{"with": "spare-2", "yes": true}`), "control-plane-1")
	l.WantMembers(t, "control-plane-2", "control-plane-3", "spare-2")
	c, err := l.Store.Cluster(t.Context(), "prod")
	if next := l.Server(t, "spare-2"); err != nil || c.Endpoint != "https://"+next.IPv4+":6443" {
		t.Errorf("the endpoint is %s, %v", c.Endpoint, err)
	}
}

// checkReplaceLostNode gives the name of a lost control plane to another server.
func checkReplaceLostNode(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.Machine(t, "control-plane-2").CutPower()
	_, err := l.Ops.Start(t.Context(), "test", verb.Replace.Kind, "control-plane-2", []byte(`{"with": "spare-3"}`))
	operationtest.WantError(t, "one that does not answer", err, "cannot ask Talos on control-plane-2 to leave", "server replace control-plane-2 --with=spare-3 --lost")
	_, err = l.Ops.Start(t.Context(), "test", verb.Replace.Kind, "control-plane-3", []byte(`{"with": "spare-3"}`))
	operationtest.WantError(t, "one that lives while another is lost", err, "is not healthy", "etcd status prod")

	l.WaitReplaced(t, l.StartAs(t, operationtest.CrashActor, verb.Replace, "control-plane-2", `{"with": "spare-3", "lost": true, "keepName": true, "yes": true}`), "control-plane-2")
	l.WantMembers(t, "control-plane-2", "control-plane-3", "spare-2")
	if s := l.Server(t, "spare-3"); s.State != fleet.Ready || s.Hostname() != "control-plane-2" {
		t.Errorf("the new one is %s, and called %s", s.State, s.Hostname())
	}
}

// checkReplaceKeepingName reuses a replaced server under the name of a running node, which must leave first.
func checkReplaceKeepingName(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	op := l.StartAs(t, operationtest.CrashActor, verb.Replace, "spare-1", `{"with": "worker-1", "keepName": true, "yes": true}`)
	l.WaitUntil(t, op.ID, 15*time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "your input on worker-1") })
	if n := l.KubeNode(t, "spare-1"); !n.Ready || n.Unschedulable {
		t.Errorf("while its successor asks, the old node is %+v", n)
	}
	l.WaitReplaced(t, op, "spare-1")
	if s, n := l.Server(t, "worker-1"), l.KubeNode(t, "spare-1"); s.State != fleet.Ready || s.Hostname() != "spare-1" || !n.Ready || n.Unschedulable || n.Labels["disk"] != "ssd" {
		t.Errorf("the new one is %s, and called %s; its node is %+v", s.State, s.Hostname(), n)
	}
}

// The endpoint is a control plane's private address, which the manager cannot reach. Another server takes over that address, and
// the endpoint leads to a live control plane throughout.
func TestAServerGetsThePrivateAddressOfAnotherOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		a.Cluster.PrivateNetwork, a.Cluster.Endpoint = "10.0.0.0/16", "https://10.0.0.1:6443"
		if err := a.Store.PatchCluster(t.Context(), fleet.Cluster{ID: a.Cluster.ID}, a.Cluster); err != nil {
			t.Fatal(err)
		}
		for i, name := range operationtest.SmallNames[:5] {
			s := a.Server(t, name)
			s.Assignment.PrivateIP = fmt.Sprintf("10.0.0.%d", i+1)
			if err := a.Store.Edit(t.Context(), "assign", nil, func(e *store.Edit) error {
				_, err := e.Assign(t.Context(), s.ID, s.Assignment)
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}

		a.StartManager(t)
		op := a.Start(t, verb.Replace, "control-plane-1", `{"yes": true, "with": "spare-1", "keepAddress": true}`)
		if op = a.Wait(t, op.ID, 30*time.Minute); op.State != fleet.Succeeded {
			a.LogOperation(t, op)
			t.Fatalf("it is %s", op.State)
		}
		wantServer(t, a, "control-plane-1", fleet.Known, false)
		wantServer(t, a, "spare-1", fleet.Ready, true)
		if s := a.Server(t, "spare-1"); s.Assignment.PrivateIP != "10.0.0.1" {
			t.Errorf("its address is %s", s.Assignment.PrivateIP)
		}
		if c, err := a.Store.Cluster(t.Context(), "prod"); err != nil || c.Endpoint != "https://10.0.0.2:6443" {
			t.Errorf("the endpoint is %s, %v", c.Endpoint, err)
		}
		a.CheckRecords(t)
		a.CheckFinalState(t)
	})
}

func TestAReplacementSurvivesDeathAtEveryPoint(t *testing.T) {
	t.Run("of one that works", func(t *testing.T) {
		steps := []string{"look at both servers", "assign the new server", "install the new server", "label the new node", "move the endpoint", "reset the server", "free the server"}
		operationtest.RunWithCrashes(t, verb.Replace, "control-plane-1", `{"yes": true, "with": "spare-1"}`, nil, steps, func(t *testing.T, a *operationtest.SmallLab) {
			wantServer(t, a, "control-plane-1", fleet.Known, false)
			wantServer(t, a, "spare-1", fleet.Ready, true)
		})
	})
	t.Run("of a lost one", func(t *testing.T) {
		steps := []string{"look at both servers", "take it out of etcd", "delete its node", "free the server", "assign the new server"}
		operationtest.RunWithCrashes(t, verb.Replace, "control-plane-2", `{"yes": true, "with": "spare-1", "lost": true}`, operationtest.PowerCutSetup("control-plane-2"), steps, func(t *testing.T, a *operationtest.SmallLab) {
			wantServer(t, a, "control-plane-2", fleet.Known, false)
			wantServer(t, a, "spare-1", fleet.Ready, true)
		})
	})
}

func TestANodeStaysUntilItsSuccessorIsReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		var leaveOp fleet.Operation
		a.StartEngineWithHook(t, verb.Replace, "label the new node", func(fleet.Operation) {
			leaveOp = a.Start(t, verb.Leave, "spare-1", `{"yes": true}`)
			a.WaitUntil(t, leaveOp.ID, time.Hour, workflowtest.IsFinal)
		})
		op := a.Start(t, verb.Replace, "worker-1", `{"yes": true, "with": "spare-1"}`)
		a.WantFailure(t, op.ID, "the replacement server spare-1 is no longer in cluster prod", "server assign spare-1 --cluster prod")
		wantServer(t, a, "spare-1", fleet.Known, false)
		wantServer(t, a, "worker-1", fleet.Ready, true)
		a.WantNotWiped(t, "worker-1")
	})
}

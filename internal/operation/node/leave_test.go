package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Nodes are wiped and leave their cluster until one control plane is left. The manager crashes after each step.
func TestNodesAreWipedAndLeaveTheirCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1"}
		l.CreateCluster(t, nil, names)
		l.BootNodes(t, names...)
		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second})

		checkReset(t, l, "worker-1")
		l.LeaveAndVerify(t, operationtest.CrashActor, "worker-1", `{"yes": true}`)
		checkLostNodeLeaves(t, l, "control-plane-3")
		l.LeaveAndVerify(t, operationtest.CrashActor, "control-plane-2", `{"yes": true}`)
		_, err := l.Ops.Start(t.Context(), "test", verb.Leave.Kind, "control-plane-1", nil)
		operationtest.WantError(t, "the last control plane", err, "the last control plane", "talos-manager down prod --wipe")
		checkResetLastControlPlane(t, l, "control-plane-1")
		checkJoinAnotherCluster(t, l, "worker-1")
	})
}

// checkReset wipes one volume of a node and waits for it, then wipes all volumes and reinstalls it.
func checkReset(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	reset := func(actor, options string) fleet.Operation {
		t.Helper()
		op := l.StartAs(t, actor, verb.Reset, name, options)
		return op
	}
	_, err := l.Ops.Start(t.Context(), "test", verb.Reset.Kind, name, []byte(`{"volumes": "u-data"}`))
	operationtest.WantError(t, "a volume that is not there", err, `no separate volume "u-data"`, "EPHEMERAL, STATE")
	_, err = l.Ops.Start(t.Context(), "test", verb.Reset.Kind, name, []byte(`{"disks": "serial:X", "volumes": "none"}`))
	operationtest.WantError(t, "a disk that is not there", err, `no other disk "serial:X"`, "besides its system disk")

	op := reset("test", `{"volumes": "EPHEMERAL"}`)
	if op = l.Wait(t, op.ID, 30*time.Second); op.State != fleet.Asking || !strings.Contains(op.Question.Text, "Talos deletes EPHEMERAL (") || !strings.Contains(op.Question.Text, "These volumes are kept: STATE") {
		t.Fatalf("it is %s, and asks %q", op.State, op.Question.Text)
	}
	if err := l.Ops.Approve(t.Context(), "test", op.ID, name); err != nil {
		t.Fatal(err)
	}
	l.WaitSuccess(t, op.ID)
	if n := l.KubeNode(t, name); !n.Ready || n.Unschedulable || !l.LogContains(t, op.ID, "back with empty volumes") {
		t.Errorf("without EPHEMERAL it is Ready %v, unschedulable %v", n.Ready, n.Unschedulable)
	}

	op = reset("test", `{"yes": true}`)
	l.WaitUntil(t, op.ID, 60*time.Second, func(op fleet.Operation) bool { return op.Step == "wait until it is wiped" })
	l.Machine(t, name).CutPower() // before anything is deleted
	l.Machine(t, name).PowerOn()
	if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Failed || !strings.Contains(op.Error, "is not wiped: it rebooted and is running as the same node") {
		l.LogOperation(t, op)
		t.Fatalf("it came back with its data, and its reset is %s: %s", op.State, op.Error)
	}
	if l.KubeNode(t, name).Unschedulable {
		t.Error("it came back, and takes no pods")
	}
	if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	l.WaitSuccess(t, op.ID)
	s, err := l.Store.Server(t.Context(), name)
	if err != nil || s.State != fleet.Known || !s.Assignment.Assigned() {
		t.Errorf("wiped, it is %s in cluster %q, %v", s.State, s.Assignment.ClusterID, err)
	}
	reinstall(t, l, name)
}

// reinstall installs a server that has an earlier install of ours on its disk.
func reinstall(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{DiskPolicy: fleet.WipeOurs})
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.WaitSuccess(t, op.ID)
}

// checkResetLastControlPlane wipes the whole disk of a cluster's last control plane.
func checkResetLastControlPlane(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	op := l.StartAs(t, operationtest.CrashActor, verb.Reset, name, `{"yes": true, "wholeDisk": true, "loseQuorum": true}`)
	l.WaitSuccessAfterCrashes(t, op.ID)
	l.WantOutcome(t, op.ID, "Done, Node object not deleted") // no API server is left
	if m := l.Machine(t, name); m.IsOn() || !l.LogContains(t, op.ID, "is wiped and powered off") {
		t.Errorf("with nothing to boot, it is on: %v", m.IsOn())
	}
	if _, err := l.Manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: new(string)}); err != nil {
		t.Error(err)
	}
	if err := l.Manager.DeleteCluster(t.Context(), "test", "prod"); err != nil {
		t.Error(err)
	}
}

// checkJoinAnotherCluster makes a free server the control plane of a new cluster.
func checkJoinAnotherCluster(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	bundle, err := operationtest.Secrets()
	if err != nil {
		t.Fatal(err)
	}
	c, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "next", Endpoint: "https://" + l.Machine(t, name).IPv4.String() + ":6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: &c.Name, Role: new(client.ControlPlane)}); err != nil {
		t.Fatal(err)
	}
	reinstall(t, l, name)
	if s, err := l.Store.Server(t.Context(), name); err != nil || s.State != fleet.Ready || s.Assignment.ClusterID != c.ID {
		t.Errorf("it is %s, %v", s.State, err)
	}
}

// checkLostNodeLeaves removes a lost control plane. That is rejected while the node still answers.
func checkLostNodeLeaves(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	const lost = `{"yes": true, "lost": true}`
	_, err := l.Ops.Start(t.Context(), "test", verb.Leave.Kind, name, []byte(lost))
	operationtest.WantError(t, "one that answers", err, "is not lost", "talos-manager server leave "+name)
	l.Machine(t, name).CutPower()
	_, err = l.Ops.Start(t.Context(), "test", verb.Leave.Kind, name, nil)
	operationtest.WantError(t, "one that does not answer", err, "cannot ask Talos on "+name+" to leave", "talos-manager server leave "+name+" --lost")

	off := l.Server(t, name)
	err = l.Store.SetProviderStatus(t.Context(), off.ID, off.Name, "off", fleet.PowerOff, false, l.Ops.Now())
	if err != nil {
		t.Fatal(err)
	}
	_, err = l.Ops.Start(t.Context(), "test", verb.Leave.Kind, name, nil)
	operationtest.WantError(t, "one that is off", err, "it is powered off", "server poweron "+name)
	preview, err := l.Ops.Preview(t.Context(), verb.Leave.Kind, name, []byte(lost))
	for _, want := range []string{"Keep it powered off", "local volumes do not move"} {
		if err != nil || !strings.Contains(preview.Question.Text, want) {
			t.Errorf("the prompt lacks %q: %q, %v", want, preview.Question.Text, err)
		}
	}
	l.LeaveAndVerify(t, "test", name, lost)
	if s, err := l.Store.Server(t.Context(), name); err != nil || !strings.Contains(s.StateReason, "It was lost as a node") {
		t.Errorf("nobody says what is still on it: %q, %v", s.StateReason, err)
	}
}

// wantServer checks a server's state and whether it is assigned.
func wantServer(t *testing.T, a *operationtest.SmallLab, name string, state fleet.State, assigned bool) {
	t.Helper()
	s, err := a.Store.Server(t.Context(), name)
	if err != nil || s.State != state || s.Assignment.Assigned() != assigned {
		t.Errorf("%s is %s, assigned %v; %v", name, s.State, s.Assignment.Assigned(), err)
	}
}

func TestALeaveSurvivesDeathAtEveryPoint(t *testing.T) {
	tier.Integration(t, tier.Slow)
	operationtest.RunWithCrashes(t, verb.Leave, "control-plane-1", `{"yes": true}`, nil, nil, func(t *testing.T, a *operationtest.SmallLab) {
		wantServer(t, a, "control-plane-1", fleet.Known, false)
		c, err := a.Store.Cluster(t.Context(), "prod")
		if err != nil || strings.Contains(c.Endpoint, a.Node("control-plane-1").Machine.IPv4.String()) {
			t.Errorf("the endpoint is %s, where nobody is: %v", c.Endpoint, err)
		}
	})
}

func TestALostNodeLeavesDespiteCrashes(t *testing.T) {
	operationtest.RunWithCrashes(t, verb.Leave, "control-plane-3", `{"yes": true, "lost": true}`, operationtest.PowerCutSetup("control-plane-3"), nil, func(t *testing.T, a *operationtest.SmallLab) {
		wantServer(t, a, "control-plane-3", fleet.Known, false)
	})
}

// One of a step's many connections fails. The second-last control plane still leaves etcd before it is wiped.
func TestALeavingControlPlaneWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		other := a.Node("control-plane-1").Machine.IPv4.String() + ":50000"
		var dials atomic.Int64
		a.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
			if at == "wait for its volumes" && op.WaitingFor == "" && op.ServerID == a.Server(t, "control-plane-2").ID {
				a.FailDial.Store(func(addr string) bool { return addr == other && dials.Add(1) == 2 })
			}
			return nil
		}})
		for _, name := range []string{"control-plane-3", "control-plane-2"} {
			a.WaitSuccess(t, a.Start(t, verb.Leave, name, `{"yes": true}`).ID)
		}
		if dials.Load() < 3 {
			t.Errorf("control-plane-1 was asked %d times", dials.Load())
		}
		a.Mu.Lock()
		defer a.Mu.Unlock()
		if a.Leader == 0 {
			t.Error("etcd has lost its quorum")
		}
	})
}

func TestANodeThatCameBackIsNotLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		operationtest.PowerCutSetup("control-plane-3")(a)
		a.StartEngineWithHook(t, verb.Leave, "look at the node", func(fleet.Operation) {
			a.CutPower(a.Node("control-plane-2"))
			a.Sleep(10 * time.Second)
		})
		op := a.Start(t, verb.Leave, "control-plane-3", `{"yes": true, "lost": true}`)
		a.WantFailure(t, op.ID, "etcd", "operation retry")
		a.Node("control-plane-2").Machine.PowerOn()
		a.Node("control-plane-3").Machine.PowerOn()
		a.Sleep(5 * time.Minute)

		a.Retry(t, op.ID)
		a.WantFailure(t, op.ID, "control-plane-3 is not lost: its Talos API responds", "server leave control-plane-3")
		wantServer(t, a, "control-plane-3", fleet.Ready, true)
		if h := a.EtcdStatus(t).Health; h.Running != 3 {
			t.Errorf("%d members of etcd run", h.Running)
		}
	})
}

package operation_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// What was true when an operation looked may be over when it acts: a snapshot takes minutes, a question days, and an operation that failed is tried
// again weeks later. So whatever cannot be taken back looks once more.

// ordered begins an operation.
func (a *tale) ordered(t *testing.T, v verb.Verb, name, options string) fleet.Operation {
	t.Helper()
	op, err := a.ops.Start(t.Context(), "test", v.Kind, name, []byte(options))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	return op
}

// stopsWith waits until an operation has failed, and wants it to say why and what to do.
func (a *tale) stopsWith(t *testing.T, id, text, hint string) {
	t.Helper()
	op := workflowtest.Await(t, a.store, id, time.Hour, workflowtest.Final)
	if op.State != fleet.Failed || !strings.Contains(op.Error, text) || !strings.Contains(op.Hint, hint) {
		a.dump(t, op)
		t.Errorf("it %s: %s; %s", op.State, op.Error, op.Hint)
	}
}

func (a *tale) again(t *testing.T, id string) {
	t.Helper()
	if err := a.ops.Retry(t.Context(), "test", id); err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

// after does something once when a step of such an operation is over.
func (a *tale) after(t *testing.T, v verb.Verb, step string, do func(op fleet.Operation)) {
	t.Helper()
	var done atomic.Bool
	a.lab.engine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
		if op.Kind == v.Kind && at == step && op.WaitingFor == "" && !done.Swap(true) {
			do(op)
		}
		return nil
	}})
}

// hasData says whether a node has its data of etcd of the beginning.
func (a *tale) hasData(t *testing.T, names ...string) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		if n := a.small.node(name); n.made != [4]int{} || n.empty {
			t.Errorf("the data of %s was deleted", name)
		}
	}
}

func TestARecoveryDeletesNothingOnceControlPlanesAreBack(t *testing.T) {
	t.Parallel()
	const well = "has its quorum: there is nothing to recover"
	for _, c := range []struct{ lost, back, text, hint string }{
		{"control-plane-2,control-plane-3", "control-plane-2,control-plane-3", well, "etcd status prod"},
		{"control-plane-2,control-plane-3", "control-plane-3", well, "etcd status prod"},
		{"control-plane-2,control-plane-3,spare-1", "control-plane-3", "control-plane-3 was said to be lost, and answers again", "cluster recover prod --lost=control-plane-2,spare-1"},
	} {
		t.Run(c.back+" of "+c.lost, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := newCalm(t)
				a.after(t, verb.Recover, "keep a snapshot", func(fleet.Operation) {
					for name := range strings.SplitSeq(c.back, ",") {
						a.small.node(name).m.PowerOn()
					}
					a.passes(3 * time.Minute)
				})
				if strings.Contains(c.lost, "spare-1") {
					plane := fleet.ControlPlane
					if _, err := a.manager.Assign(t.Context(), "test", "spare-1", client.AssignmentChange{Cluster: &a.prod.Name, Role: new(string(plane))}); err != nil {
						t.Fatal(err)
					}
					op, err := a.ops.Install(t.Context(), "test", "spare-1", install.Options{Wipe: true})
					if err != nil {
						t.Fatal(err)
					}
					a.succeeds(t, op.ID)
				}
				if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
					t.Fatal(err)
				}
				loses(strings.Split(c.lost, ",")...)(a)
				op := a.ordered(t, verb.Recover, "prod", `{"yes": true, "lost": "`+c.lost+`"}`)
				a.stopsWith(t, op.ID, c.text, c.hint)
				a.hasData(t, "control-plane-1", "control-plane-2", "control-plane-3")
			})
		})
	}
}

func TestARecoveryThatIsTriedAgainStartsFromTheNewestData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		loses("control-plane-2", "control-plane-3")(a)
		a.after(t, verb.Recover, "wait for the Kubernetes API", func(op fleet.Operation) {
			if err := a.ops.Cancel(t.Context(), "test", op.ID); err != nil {
				t.Error(err)
			}
		})
		op := a.ordered(t, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-2,control-plane-3"}`)
		workflowtest.Await(t, a.store, op.ID, time.Hour, workflowtest.Final)

		time.Sleep(24 * time.Hour)
		since := time.Now()
		n := a.small.node("control-plane-1")
		a.mu.Lock()
		n.broken = true
		a.mu.Unlock()
		n.votes(false)
		a.again(t, op.ID)
		a.succeeds(t, op.ID)
		kept, err := a.store.EtcdSnapshots(t.Context(), a.prod.ID)
		if err != nil || !slices.ContainsFunc(kept, func(s fleet.EtcdSnapshot) bool { return !s.MadeAt.Before(since) }) {
			t.Errorf("a day is lost: it keeps %+v, %v", kept, err)
		}
	})
}

func TestANodeStaysUntilItsSuccessorStands(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		var gone fleet.Operation
		a.after(t, verb.Replace, "label the new node", func(fleet.Operation) {
			gone = a.ordered(t, verb.Leave, "spare-1", `{"yes": true}`)
			workflowtest.Await(t, a.store, gone.ID, time.Hour, workflowtest.Final)
		})
		op := a.ordered(t, verb.Replace, "worker-1", `{"yes": true, "with": "spare-1"}`)
		a.stopsWith(t, op.ID, "server spare-1, which was to take the place, is not in cluster prod any more", "server assign spare-1 --cluster prod")
		a.stands(t, "spare-1", fleet.Known, false)
		a.stands(t, "worker-1", fleet.Ready, true)
		a.hasData(t, "worker-1")
	})
}

// One connection of the many that a step makes fails. The last but one control plane leaves etcd all the same before it is wiped.
func TestALeavingControlPlaneWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		other := a.small.node("control-plane-1").m.IPv4.String() + ":50000"
		var looks atomic.Int64
		a.lab.engine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
			if at == "wait for its volumes" && op.WaitingFor == "" && op.ServerID == a.server(t, "control-plane-2").ID {
				a.unlucky.Store(func(addr string) bool { return addr == other && looks.Add(1) == 2 })
			}
			return nil
		}})
		for _, name := range []string{"control-plane-3", "control-plane-2"} {
			a.succeeds(t, a.ordered(t, verb.Leave, name, `{"yes": true}`).ID)
		}
		if looks.Load() < 3 {
			t.Errorf("control-plane-1 was asked %d times", looks.Load())
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.leader == 0 {
			t.Error("etcd has lost its quorum")
		}
	})
}

func TestNoEncryptionTakesTheQuorumForGood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		a.patched(t, "ephemeral", volumePatch("EPHEMERAL", "{slot: 0, static: {passphrase: of-a-test}}"))
		if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		loses("control-plane-3")(a)
		a.lab.engine(t, workflow.Options{})
		_, err := a.ops.Start(t.Context(), "test", verb.Encrypt.Kind, "control-plane-1", []byte(`{"yes": true, "loseQuorum": true}`))
		refuses(t, "the loss of one more copy", err, "cannot go on without control-plane-1", "bring back the other control planes first")
		a.hasData(t, "control-plane-1")
	})
}

func TestWhoIsBackIsNotLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newCalm(t)
		if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		loses("control-plane-3")(a)
		a.after(t, verb.Leave, "look at the node", func(fleet.Operation) {
			a.dies(a.small.node("control-plane-2"))
			a.passes(10 * time.Second)
		})
		op := a.ordered(t, verb.Leave, "control-plane-3", `{"yes": true, "lost": true}`)
		a.stopsWith(t, op.ID, "etcd", "operation retry")
		a.small.node("control-plane-2").m.PowerOn()
		a.small.node("control-plane-3").m.PowerOn()
		a.passes(5 * time.Minute)

		a.again(t, op.ID)
		a.stopsWith(t, op.ID, "control-plane-3 is not lost: its Talos answers", "server leave control-plane-3")
		a.stands(t, "control-plane-3", fleet.Ready, true)
		if h := a.etcd(t).Health; h.Running != 3 {
			t.Errorf("%d members of etcd run", h.Running)
		}
	})
}

func TestNobodyRebootsWhileAnInstallerWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTale(t, 1)
		a.sure = true
		for _, p := range a.pods {
			p.kept = false
		}
		a.lab.engine(t, workflow.Options{})
		works := func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.small.node("worker-1").installs
		}
		op := a.begins(t, verb.Upgrade.Kind, "worker-1", `{"yes": true, "pods": "stop", "image": "ghcr.io/siderolabs/installer:v1.14.1"}`, "install Talos")
		for n := 0; n < 1000 && !works(); n++ {
			a.passes(100 * time.Millisecond)
		}
		if err := a.ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.lab.says(t, workflowtest.Await(t, a.store, op.ID, time.Hour, workflowtest.Final), "the installer of Talos v1.14.1 works on: nobody can stop it")

		reboot := a.ordered(t, verb.Reboot, "worker-1", `{"yes": true, "pods": "stop"}`)
		waits := workflowtest.Await(t, a.store, reboot.ID, time.Hour, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "installer") || op.State.Final() })
		if !works() || waits.State.Final() {
			t.Errorf("the reboot %s while the installer works %v", waits.State, works())
		}
		a.succeeds(t, reboot.ID)
		a.mu.Lock()
		defer a.mu.Unlock()
		if got := a.small.node("worker-1").smallSystems.runs; got != "v1.14.1" {
			t.Errorf("it runs Talos %s", got)
		}
	})
}

// The install of a worker was stopped when all was done but the last look.
func TestNoNodeIsLockedOutByNewAuthorities(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := ofKubernetes(t, workflow.Options{}, "control-plane-1", "worker-1")
		l.becomes(t, "worker-1", fleet.Broken)
		_, err := l.ops.Start(t.Context(), "test", verb.RotateCA.Kind, "prod", []byte(`{"yes": true, "restart": "none"}`))
		refuses(t, "a node whose install has stopped", err, "worker-1 runs as a node, though its install has stopped", "operation retry")
	})
}

package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// checkups gives a look at a cluster a minute after the last, and what was not well within the hour.
func (l *lab) checkups(t *testing.T, c fleet.Cluster) func() []fleet.Fault {
	now := l.Now()
	l.Now = func() time.Time { return now }
	return func() []fleet.Fault {
		t.Helper()
		time.Sleep(5 * time.Second) // of which the nodes make minutes
		now = now.Add(time.Minute)
		must(t, l.CheckUp(t.Context()))
		all, err := l.Store.Troubles(t.Context(), c.ID, now.Add(-time.Hour))
		must(t, err)
		return all
	}
}

// What is wrong with a cluster is written down with its beginning and its end, but not what an operation does to a node.
func TestTroublesAreRememberedFromTheirBeginningToTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
		look := l.checkups(t, c)
		for range 2 {
			if all := look(); len(all) > 0 {
				t.Fatalf("a cluster that is well: %+v", all)
			}
		}

		worker := l.machine(t, "worker-1")
		worker.Fault(func(f *world.Faults) { f.DiskUsed = 91 })
		began := l.Now().Add(time.Minute)
		if all := look(); len(all) != 1 || len(l.confirmed(t)) > 0 {
			t.Errorf("seen once, it is history, and nobody is told: %+v", all)
		}
		all := look()
		if len(all) != 1 || all[0].String() != "node worker-1: /var is 91 % full" || all[0].Urgent || !all[0].Since.Equal(began.Truncate(time.Microsecond)) || len(all[0].Hint.Remedies) != 1 {
			t.Fatalf("a disk that fills: %+v, it began %s", all, began)
		}
		worker.Fault(func(f *world.Faults) { f.DiskUsed = 97 })
		if all := look(); len(all) != 1 || all[0].Urgent || !strings.Contains(all[0].Reason, "97 %") {
			t.Errorf("seen once, it wakes nobody: %+v", all)
		}
		if all := look(); len(all) != 1 || !all[0].Urgent || !strings.Contains(all[0].Reason, "97 %") || !all[0].Since.Equal(began.Truncate(time.Microsecond)) {
			t.Errorf("it is worse now: %+v", all)
		}

		must(t, l.app.Engine.Stop(t.Context())) // so that it does not end
		op := fleet.Operation{ID: fleet.NewID(), Kind: "server.power", Actor: "test", ServerID: l.server(t, "worker-1").ID, ClusterID: c.ID}
		must(t, l.Store.CreateOperation(t.Context(), op, []byte("{}")))
		worker.Fault(func(f *world.Faults) { f.DiskUsed = 0 })
		worker.PowerCut()
		for range 2 {
			if all := look(); len(all) != 1 || !all[0].Until.IsZero() {
				t.Errorf("while %s works on it: %+v", op.Kind, all)
			}
		}
	})
}

// confirmed are the troubles that people are told of.
func (l *lab) confirmed(t *testing.T) []fleet.Fault {
	t.Helper()
	all, err := l.Store.Troubles(t.Context(), "", time.Time{})
	must(t, err)
	return all
}

// The history has short outages, and those that an operation prolongs. Neither wakes anybody, and each ends when it is over.
func TestTheHistoryHasWhatWasShortAndWhatAnOperationProlonged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
		look := l.checkups(t, c)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only written down here
		worker := l.machine(t, "worker-1")
		fill := func(percent int) { worker.Fault(func(f *world.Faults) { f.DiskUsed = percent }) }

		fill(97)
		look()
		fill(0)
		if all := look(); len(all) != 1 || all[0].Until.IsZero() {
			t.Fatalf("what was seen once: %+v", all)
		}

		l.begins(t, "server.apply", "worker-1", "{}")
		fill(97)
		look()
		fill(0)
		if all := look(); len(all) != 1 {
			t.Fatalf("what an operation explains, and is over soon: %+v", all)
		}

		fill(97)
		began := l.Now().Add(time.Minute).Truncate(time.Microsecond)
		for range 5 {
			look()
		}
		if all := look(); len(all) != 2 || !all[0].Since.Equal(began) || !all[0].Until.IsZero() || len(l.confirmed(t)) > 0 {
			t.Fatalf("what lasts longer than a restart: %+v", all)
		}
		fill(0)
		if all := look(); len(all) != 2 || all[0].Until.IsZero() {
			t.Errorf("it is over, though the operation is not: %+v", all)
		}
	})
}

// The advice follows what is known, also where the text before it stays the same.
func TestTheHintOfATroubleIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
		look := l.checkups(t, c)
		l.machine(t, "worker-1").Fault(func(f *world.Faults) { f.DiskUsed = 91 })
		look()
		was := look()[0]
		old := was
		old.Hint = fleet.Advicef("what held before")
		must(t, l.Store.NoteTroubles(t.Context(), c.ID, nil, []fleet.Fault{old}, nil))
		if is := look()[0]; is.Hint.Text != was.Hint.Text {
			t.Errorf("the hint is %q", is.Hint)
		}
	})
}

// Without a quorum Kubernetes says nothing of nodes. Their Talos does: the dead ones are down at the first look, and only they.
func TestDeadServersAreNotReadyWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.running(t, "control-plane-2", "control-plane-3")
		must(t, l.LookAtNodes(t.Context()))
		l.machine(t, "control-plane-2").PowerCut()
		l.machine(t, "control-plane-3").PowerCut()
		if err := l.LookAtNodes(t.Context()); err == nil {
			t.Fatal("Kubernetes answers without a quorum")
		}
		for name, want := range map[string]fleet.State{"control-plane-1": fleet.Ready, "control-plane-2": fleet.Unhealthy, "control-plane-3": fleet.Unhealthy, "worker-1": fleet.Ready} {
			if s := l.server(t, name); s.State != want {
				t.Errorf("%s is %s: %s", name, s.State, s.StateReason)
			}
		}
	})
}

// A lost control plane that comes back is the first thing that is wrong, from the first look on. Once it has joined anew, it is lost no more.
func TestALostControlPlaneThatReturnsIsNamedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t, "control-plane-2")
		look := l.checkups(t, c)
		does := func(kind, name, options string) {
			t.Helper()
			op, err := l.app.Operations.Start(t.Context(), "test", kind, name, []byte(options))
			must(t, err)
			if op = workflowtest.Await(t, l.Store, op.ID, time.Hour, workflowtest.Final); op.State != fleet.Succeeded {
				t.Fatalf("%s is %s at %q: %s", kind, op.State, op.Step, op.Error)
			}
		}
		must(t, l.LookAtNodes(t.Context()))
		lost := l.machine(t, "control-plane-2")
		lost.PowerCut()
		time.Sleep(5 * time.Second)
		does("cluster.recover", "prod", `{"yes": true, "lost": "control-plane-2"}`)

		lost.PowerOn()
		l.machine(t, "worker-1").Fault(func(f *world.Faults) { f.DiskUsed = 97 })
		look()
		look()
		all := l.confirmed(t)
		if len(all) < 2 || all[0].Check != fleet.FaultReturned || all[0].Hint.Remedies[0].Command != "talos-manager server power control-plane-2 off" {
			t.Fatalf("its troubles are %+v", all)
		}

		does("server.renew-etcd", "control-plane-2", `{"yes": true, "pods": "stop"}`)
		must(t, l.LookAtNodes(t.Context()))
		look()
		if s, all := l.server(t, "control-plane-2"), l.confirmed(t); s.IsLost() || all[0].Check == fleet.FaultReturned {
			t.Errorf("after it has joined anew: %+v, %+v", s.Lost, all)
		}
	})
}

// begins notes an operation on a server that nobody carries out, and gives its end.
func (l *lab) begins(t *testing.T, kind, server, input string) (succeeds func()) {
	t.Helper()
	becomes := l.orders(t, kind, server, input)
	return func() { t.Helper(); becomes(fleet.Succeeded) }
}

// orders writes an operation down that nobody runs, and gives what changes its state.
func (l *lab) orders(t *testing.T, kind, server, input string) (becomes func(fleet.OperationState)) {
	t.Helper()
	s := l.server(t, server)
	op := fleet.Operation{ID: fleet.NewID(), Kind: kind, Actor: "test", ServerID: s.ID, ClusterID: s.Assignment.ClusterID}
	must(t, l.Store.CreateOperation(t.Context(), op, []byte(input)))
	return func(state fleet.OperationState) {
		t.Helper()
		claim, err := l.Store.ClaimOperation(t.Context(), op.ID, "test", time.Now(), time.Minute)
		must(t, err)
		must(t, l.Store.WriteOperation(t.Context(), op.ID, claim.Revision, workflow.Change{State: state, Finished: new(time.Now()), Release: true}))
	}
}

// Who does not answer any more says nothing of what was wrong before. What an operation does on purpose wakes nobody.
func TestTroublesOfServersThatAreOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t, "control-plane-2", "control-plane-3")
		look := l.checkups(t, c)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only written down here

		ends := l.begins(t, "server.power", "control-plane-1", `{"state":"off"}`) // it is the endpoint, too
		l.machine(t, "control-plane-1").PowerCut()
		for range 3 {
			if all := look(); len(all) > 0 {
				t.Errorf("while it is switched off: %+v", all)
			}
		}
		ends()
		look()
		all := look()
		if urgent := slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Urgent }); len(all) == 0 || urgent {
			t.Errorf("it was switched off on purpose: %+v", all)
		}
		l.begins(t, "server.power", "control-plane-1", `{"state":"on"}`)
		for range 2 {
			if now := look(); !slices.EqualFunc(now, all, func(a, b fleet.Fault) bool { return a.ID == b.ID && a.Urgent == b.Urgent }) {
				t.Errorf("while it is switched on: %+v", now)
			}
		}

		worker := l.machine(t, "worker-1")
		worker.Fault(func(f *world.Faults) { f.DiskUsed = 97 })
		look()
		look()
		worker.PowerCut()
		look()
		if !slices.ContainsFunc(look(), func(t fleet.Fault) bool { return t.Check == "disk /var" && t.Until.IsZero() }) {
			t.Error("its disk is not full any more since its power was cut")
		}
	})
}

// What explains a trouble of the cluster may be several servers: each is off on purpose, or an operation has it.
func TestAClusterThatIsOffOnPurposeWakesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t, "control-plane-2", "control-plane-3")
		look := l.checkups(t, c)
		must(t, l.LookAtNodes(t.Context()))
		must(t, l.app.Engine.Stop(t.Context())) // operations are only written down here
		planes := []string{"control-plane-1", "control-plane-2", "control-plane-3"}
		calm := func(why string) {
			t.Helper()
			for range 3 {
				for _, one := range look() {
					if one.Urgent {
						t.Errorf("%s: %s", why, one)
					}
				}
			}
		}
		for _, name := range planes {
			ends := l.begins(t, "server.shutdown", name, "{}")
			l.machine(t, name).PowerCut()
			calm(name + " shuts down")
			ends()
			calm(name + " is off")
		}
		if all := look(); !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Check == fleet.FaultAPI }) {
			t.Errorf("the list does not say that Kubernetes is silent: %+v", all)
		}
		l.begins(t, "server.power", planes[0], `{"state":"on"}`)
		calm("the first is switched on")
	})
}

// Who was shut down once, and runs again since, is not off on purpose when it dies. A question that waits for somebody does not hide that either.
func TestWhoHasRunSinceItsShutdownIsMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
		look := l.checkups(t, c)
		must(t, l.LookAtNodes(t.Context()))
		must(t, l.app.Engine.Stop(t.Context())) // operations are only written down here
		l.begins(t, "server.shutdown", "worker-1", "{}")()
		time.Sleep(11 * time.Minute)
		l.orders(t, "server.reboot", "worker-1", "{}")(fleet.Asking)
		l.machine(t, "worker-1").PowerCut()
		var all []fleet.Fault
		for range maxRounds {
			must(t, l.LookAtNodes(t.Context()))
			all = look()
		}
		if !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Urgent && t.Node == "worker-1" }) {
			t.Errorf("nobody is told of worker-1: %+v", all)
		}
	})
}

// If neither Talos nor Kubernetes answers, nothing says that etcd has lost its quorum: the way to the cluster may be broken.
func TestAManagerThatIsCutOffDoesNotSayThatEtcdIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t, "control-plane-2", "control-plane-3")
		look := l.checkups(t, c)
		must(t, l.LookAtNodes(t.Context()))
		l.shut.Store(true)
		l.cut.Store(true)
		var all []fleet.Fault
		for range maxRounds {
			_ = l.LookAtNodes(t.Context()) // it says that Kubernetes is silent
			all = look()
		}
		if h := l.health(t); h.API.OK || !h.Etcd.OK || h.Talos.OK || len(h.Members) != 3 {
			t.Errorf("its health: %+v", h)
		}
		if !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Check == fleet.FaultAPI && t.Urgent }) {
			t.Errorf("nobody is told that Kubernetes does not answer: %+v", all)
		}
		etcd, err := l.app.Operations.Etcd.Status(t.Context(), c.ID)
		if said := strings.Join(etcd.Problems(), "\n"); err != nil || !strings.Contains(said, "no control plane says how etcd does") || strings.Contains(said, "quorum") {
			t.Errorf("of etcd it is said %q, %v", said, err)
		}
		for _, one := range all {
			if strings.Contains(one.Reason, "quorum") || slices.ContainsFunc(one.Hint.Remedies, func(w fleet.Remedy) bool {
				return strings.Contains(w.Command, "recover") || strings.Contains(w.Command, "--hard")
			}) {
				t.Errorf("nobody can know that %s: %+v", one, one.Hint)
			}
		}
	})
}

// A firewall that keeps only us from Talos takes nothing from the cluster: Kubernetes says that its nodes are Ready, which it reads from etcd.
func TestAClusterIsWellThatIsOnlyClosedToUs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t, "control-plane-2", "control-plane-3")
		look := l.checkups(t, c)
		must(t, l.LookAtNodes(t.Context()))
		l.shut.Store(true)
		var all []fleet.Fault
		for range maxRounds {
			must(t, l.LookAtNodes(t.Context()))
			all = look()
		}
		if len(all) != 1 || all[0].Urgent || !strings.Contains(all[0].Reason, "port 50000") {
			t.Errorf("its troubles are %+v", all)
		}
		h := l.health(t)
		if running, voters := h.CountVoters(); !h.API.OK || !h.Etcd.OK || h.Talos.OK || running != 3 || voters != 3 {
			t.Errorf("its health: %+v", h)
		}
		if said := l.said(t, "server.unhealthy"); len(said) > 0 {
			t.Errorf("the events say %q", said)
		}
		k, err := operation.New(l.app.Operations.Env).Kubernetes(t.Context(), c.ID) // as a manager has it that starts now
		must(t, err)
		defer k.Close()
		if nodes, err := k.Nodes(t.Context()); err != nil || len(nodes) != 4 {
			t.Errorf("Kubernetes lists %d nodes, %v", len(nodes), err)
		}
		l.shut.Store(false)
		must(t, l.LookAtNodes(t.Context()))
		if h := l.health(t); !h.Talos.OK {
			t.Errorf("it is open again: %+v", h)
		}
	})
}

// Dead nodes use up the time of a look. Who was not asked is not in trouble, and control planes are asked first.
func TestManyDeadNodesSayNothingOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.running(t)
		for i := range 150 {
			s, err := l.app.Manager.AddServer(t.Context(), "test", client.NewServer{Name: fmt.Sprintf("a-%d", i), Address: fmt.Sprintf("198.18.0.%d", i+1)}) // nobody's
			must(t, err)
			_, err = l.Store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
			must(t, err)
			must(t, l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready))
		}
		look, err := l.app.Operations.InspectCluster(t.Context(), c.ID)
		must(t, err)
		unasked := map[string]bool{}
		for _, n := range look.Nodes {
			unasked[n.Server.ID] = n.Skipped
			if n.Server.Assignment.Role == fleet.ControlPlane && n.Problem != "" {
				t.Errorf("%s: %s", n.Server.Name, n.Problem)
			}
		}
		silent := 0
		for _, trouble := range look.Faults() {
			if trouble.Check == fleet.FaultEtcd || trouble.Check == fleet.FaultTalos && unasked[trouble.ServerID] {
				t.Errorf("nobody can say that %s", trouble)
			}
			if trouble.Check == fleet.FaultTalos {
				silent++
			}
		}
		if silent == 0 || silent >= 150 {
			t.Errorf("%d of 150 dead nodes are silent", silent)
		}
		one := look.Nodes[slices.IndexFunc(look.Nodes, func(n operation.NodeReport) bool { return n.Skipped })]
		for _, check := range []string{fleet.FaultTalos, "disk /var"} {
			if look.CouldDetect(fleet.Fault{ServerID: one.Server.ID, Node: one.Server.Hostname(), Check: check}) {
				t.Errorf("%s: nobody can say that its trouble %q is over", one.Server.Name, check)
			}
		}
	})
}

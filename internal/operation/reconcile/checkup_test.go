package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// minutelyCheckup returns a function that checks the cluster one minute after its last call, and returns the faults of the past hour.
func (l *lab) minutelyCheckup(t *testing.T, c fleet.Cluster) func() []fleet.Fault {
	now := l.Now()
	l.Now = func() time.Time { return now }
	return func() []fleet.Fault {
		t.Helper()
		time.Sleep(5 * time.Second) // minutes in simulated time
		now = now.Add(time.Minute)
		must(t, l.CheckClusters(t.Context()))
		all, err := l.Store.Faults(t.Context(), c.ID, now.Add(-time.Hour))
		must(t, err)
		return all
	}
}

// A cluster's faults are recorded with their start and end, except for what an operation does to a node.
func TestFaultsAreRecordedFromTheirBeginningToTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		runCheckup := l.minutelyCheckup(t, c)
		for range 2 {
			if all := runCheckup(); len(all) > 0 {
				t.Fatalf("a cluster that is well: %+v", all)
			}
		}

		worker := l.machine(t, "worker-1")
		worker.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 91 })
		began := l.Now().Add(time.Minute)
		if all := runCheckup(); len(all) != 1 || len(l.confirmedFaults(t)) > 0 {
			t.Errorf("seen once, it is history, and nobody is told: %+v", all)
		}
		all := runCheckup()
		if len(all) != 1 || all[0].String() != "node worker-1: /var is 91 % full" || all[0].Urgent || !all[0].Since.Equal(began.Truncate(time.Microsecond)) || len(all[0].Hint.Remedies) != 1 {
			t.Fatalf("a disk that fills: %+v, it began %s", all, began)
		}
		worker.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 97 })
		if all := runCheckup(); len(all) != 1 || all[0].Urgent || !strings.Contains(all[0].Reason, "97 %") {
			t.Errorf("seen once, it wakes nobody: %+v", all)
		}
		if all := runCheckup(); len(all) != 1 || !all[0].Urgent || !strings.Contains(all[0].Reason, "97 %") || !all[0].Since.Equal(began.Truncate(time.Microsecond)) {
			t.Errorf("it is worse now: %+v", all)
		}

		must(t, l.app.Engine.Stop(t.Context())) // so that the operation does not end
		op := fleet.Operation{ID: fleet.NewID(), Kind: "server.power", Actor: "test", ServerID: l.server(t, "worker-1").ID, ClusterID: c.ID}
		must(t, l.Store.CreateOperation(t.Context(), op, []byte("{}")))
		worker.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 0 })
		worker.CutPower()
		for range 2 {
			if all := runCheckup(); len(all) != 1 || !all[0].Until.IsZero() {
				t.Errorf("while %s works on it: %+v", op.Kind, all)
			}
		}
	})
}

// confirmedFaults returns the faults that people are notified of.
func (l *lab) confirmedFaults(t *testing.T) []fleet.Fault {
	t.Helper()
	all, err := l.Store.Faults(t.Context(), "", time.Time{})
	must(t, err)
	return all
}

// The history includes short outages, and outages that an operation prolongs. Neither notifies anyone, and each ends on time.
func TestTheHistoryIncludesShortAndProlongedOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		report := l.minutelyCheckup(t, c)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run
		worker := l.machine(t, "worker-1")
		fill := func(percent int) { worker.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = percent }) }

		fill(97)
		report()
		fill(0)
		if all := report(); len(all) != 1 || all[0].Until.IsZero() {
			t.Fatalf("what was seen once: %+v", all)
		}

		l.startFakeOperation(t, "server.apply", "worker-1", "{}")
		fill(97)
		report()
		fill(0)
		if all := report(); len(all) != 1 {
			t.Fatalf("what an operation explains, and is over soon: %+v", all)
		}

		fill(97)
		began := l.Now().Add(time.Minute).Truncate(time.Microsecond)
		for range 5 {
			report()
		}
		if all := report(); len(all) != 2 || !all[0].Since.Equal(began) || !all[0].Until.IsZero() || len(l.confirmedFaults(t)) > 0 {
			t.Fatalf("what lasts longer than a restart: %+v", all)
		}
		fill(0)
		if all := report(); len(all) != 2 || all[0].Until.IsZero() {
			t.Errorf("it is over, though the operation is not: %+v", all)
		}
	})
}

// The hint is updated even if the fault's reason stays the same.
func TestTheHintOfAFaultIsUpdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		report := l.minutelyCheckup(t, c)
		l.machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 91 })
		report()
		was := report()[0]
		old := was
		old.Hint = fleet.Advicef("what held before")
		must(t, l.Store.UpdateFaults(t.Context(), c.ID, nil, []fleet.Fault{old}, nil))
		if is := report()[0]; is.Hint.Text != was.Hint.Text {
			t.Errorf("the hint is %q", is.Hint)
		}
	})
}

// Without a quorum, Kubernetes reports nothing about nodes, but Talos does. Exactly the dead nodes are down after the first check.
func TestDeadServersAreNotReadyWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.installCluster(t, "control-plane-2", "control-plane-3")
		must(t, l.ReconcileNodes(t.Context()))
		l.machine(t, "control-plane-2").CutPower()
		l.machine(t, "control-plane-3").CutPower()
		if err := l.ReconcileNodes(t.Context()); err == nil {
			t.Fatal("Kubernetes answers without a quorum")
		}
		for name, want := range map[string]fleet.State{"control-plane-1": fleet.Ready, "control-plane-2": fleet.Unhealthy, "control-plane-3": fleet.Unhealthy, "worker-1": fleet.Ready} {
			if s := l.server(t, name); s.State != want {
				t.Errorf("%s is %s: %s", name, s.State, s.StateReason)
			}
		}
	})
}

func TestAFirewallUpdateDoesNotHideALostQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newLab(t), t.Context()
		c := l.installCluster(t, "control-plane-2", "control-plane-3")
		l.machine(t, "control-plane-2").CutPower()
		time.Sleep(5 * time.Second)
		must(t, l.ReconcileNodes(ctx))

		update := fleet.Operation{ID: fleet.NewID(), Kind: verb.Firewall.Kind, Actor: "test", ClusterID: c.ID}
		must(t, l.Store.CreateOperation(ctx, update, []byte("{}")))
		_, err := l.Store.ClaimOperation(ctx, update.ID, "another replica", time.Now(), time.Hour)
		must(t, err)
		l.machine(t, "control-plane-3").CutPower()
		l.minutelyCheckup(t, c)()
		causes, err := manage.LoadCauses(ctx, l.Store, c.ID)
		if err != nil || len(causes) == 0 || !causes[0].IsOutage() {
			t.Errorf("got %+v, %v", causes, err)
		}
	})
}

// A lost control plane that comes back is the first fault listed, from the first check on. Once it has rejoined, it is no longer lost.
func TestALostControlPlaneThatReturnsIsNamedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t, "control-plane-2")
		report := l.minutelyCheckup(t, c)
		does := func(kind, name, options string) {
			t.Helper()
			op, err := l.app.Operations.Start(t.Context(), "test", kind, name, []byte(options))
			must(t, err)
			if op = workflowtest.Await(t, l.Store, op.ID, time.Hour, workflowtest.IsFinal); op.State != fleet.Succeeded {
				t.Fatalf("%s is %s at %q: %s", kind, op.State, op.Step, op.Error)
			}
		}
		must(t, l.ReconcileNodes(t.Context()))
		down := l.machine(t, "control-plane-2")
		down.CutPower()
		time.Sleep(5 * time.Second)
		does("cluster.recover", "prod", `{"yes": true, "lost": "control-plane-2"}`)

		down.PowerOn()
		l.machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 97 })
		report()
		report()
		all := l.confirmedFaults(t)
		if len(all) < 2 || all[0].Check != fleet.FaultReturned || all[0].Hint.Remedies[0].Command != "talos-manager server poweroff control-plane-2" {
			t.Fatalf("its troubles are %+v", all)
		}

		does("server.renew-etcd", "control-plane-2", `{"yes": true, "pods": "stop"}`)
		must(t, l.ReconcileNodes(t.Context()))
		report()
		if s, all := l.server(t, "control-plane-2"), l.confirmedFaults(t); s.IsLost() || all[0].Check == fleet.FaultReturned {
			t.Errorf("after it has joined anew: %+v, %+v", s.Lost, all)
		}
	})
}

// startFakeOperation records an operation that is never run, and returns a function that makes it succeed.
func (l *lab) startFakeOperation(t *testing.T, kind, server, input string) (succeed func()) {
	t.Helper()
	setState := l.createFakeOperation(t, kind, server, input)
	return func() { t.Helper(); setState(fleet.Succeeded) }
}

// createFakeOperation records an operation that is never run, and returns a function that changes its state.
func (l *lab) createFakeOperation(t *testing.T, kind, server, input string) (setState func(fleet.OperationState)) {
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

// A server that stops answering does not resolve its earlier faults. What an operation does on purpose notifies no one.
func TestFaultsOfServersThatAreOff(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t, "control-plane-2", "control-plane-3")
		report := l.minutelyCheckup(t, c)
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run

		ends := l.startFakeOperation(t, "server.power", "control-plane-1", `{"state":"off"}`) // it is the endpoint, too
		l.machine(t, "control-plane-1").CutPower()
		for range 3 {
			if all := report(); len(all) > 0 {
				t.Errorf("while it is switched off: %+v", all)
			}
		}
		ends()
		report()
		all := report()
		if urgent := slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Urgent }); len(all) == 0 || urgent {
			t.Errorf("it was switched off on purpose: %+v", all)
		}
		l.startFakeOperation(t, "server.power", "control-plane-1", `{"state":"on"}`)
		for range 2 {
			if now := report(); !slices.EqualFunc(now, all, func(a, b fleet.Fault) bool { return a.ID == b.ID && a.Urgent == b.Urgent }) {
				t.Errorf("while it is switched on: %+v", now)
			}
		}

		worker := l.machine(t, "worker-1")
		worker.SetFaults(func(f *world.Faults) { f.DiskUsedPercent = 97 })
		report()
		report()
		worker.CutPower()
		report()
		if !slices.ContainsFunc(report(), func(t fleet.Fault) bool { return t.Check == "disk /var" && t.Until.IsZero() }) {
			t.Error("its disk is not full any more since its power was cut")
		}
	})
}

// Several servers together may explain a cluster fault, if each is off on purpose or has an operation.
func TestAClusterThatIsOffOnPurposeWakesNobody(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t, "control-plane-2", "control-plane-3")
		report := l.minutelyCheckup(t, c)
		must(t, l.ReconcileNodes(t.Context()))
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run
		planes := []string{"control-plane-1", "control-plane-2", "control-plane-3"}
		calm := func(when string) {
			t.Helper()
			for range 3 {
				for _, one := range report() {
					if one.Urgent {
						t.Errorf("%s: %s", when, one)
					}
				}
			}
		}
		for _, name := range planes {
			ends := l.startFakeOperation(t, "server.shutdown", name, "{}")
			l.machine(t, name).CutPower()
			calm(name + " shuts down")
			ends()
			calm(name + " is off")
		}
		if all := report(); !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Check == fleet.FaultAPI }) {
			t.Errorf("the list does not say that Kubernetes is silent: %+v", all)
		}
		l.startFakeOperation(t, "server.power", planes[0], `{"state":"on"}`)
		calm("the first is switched on")
	})
}

// A server that was shut down and has run since is not off on purpose when it dies. A pending question does not hide that either.
func TestAServerThatRanSinceItsShutdownIsNotOffOnPurpose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		report := l.minutelyCheckup(t, c)
		must(t, l.ReconcileNodes(t.Context()))
		must(t, l.app.Engine.Stop(t.Context())) // operations are only recorded here, not run
		l.startFakeOperation(t, "server.shutdown", "worker-1", "{}")()
		time.Sleep(11 * time.Minute)
		l.createFakeOperation(t, "server.reboot", "worker-1", "{}")(fleet.Asking)
		l.machine(t, "worker-1").CutPower()
		var all []fleet.Fault
		for range maxRounds {
			must(t, l.ReconcileNodes(t.Context()))
			all = report()
		}
		if !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Urgent && t.Node == "worker-1" }) {
			t.Errorf("nobody is told of worker-1: %+v", all)
		}
	})
}

// If neither Talos nor Kubernetes answers, etcd may still have its quorum: the route to the cluster may be broken.
func TestAManagerThatIsCutOffDoesNotSayThatEtcdIsLost(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t, "control-plane-2", "control-plane-3")
		report := l.minutelyCheckup(t, c)
		must(t, l.ReconcileNodes(t.Context()))
		l.blockTalos.Store(true)
		l.blockKubernetes.Store(true)
		var all []fleet.Fault
		for range maxRounds {
			_ = l.ReconcileNodes(t.Context()) // fails because Kubernetes is silent
			all = report()
		}
		if h := l.health(t); h.API.OK || !h.Etcd.OK || h.Talos.OK || len(h.Members) != 3 {
			t.Errorf("its health: %+v", h)
		}
		if !slices.ContainsFunc(all, func(t fleet.Fault) bool { return t.Check == fleet.FaultAPI && t.Urgent }) {
			t.Errorf("nobody is told that Kubernetes does not answer: %+v", all)
		}
		etcd, err := l.app.Operations.Etcd.Status(t.Context(), c.ID)
		if said := strings.Join(etcd.Problems(), "\n"); err != nil || !strings.Contains(said, "no control plane reports the state of etcd") || strings.Contains(said, "quorum") {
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

// A firewall that blocks only our access to Talos does not harm the cluster. Kubernetes reports its nodes Ready, which it reads from etcd.
func TestAClusterBehindAFirewallIsHealthy(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t, "control-plane-2", "control-plane-3")
		report := l.minutelyCheckup(t, c)
		must(t, l.ReconcileNodes(t.Context()))
		l.blockTalos.Store(true)
		var all []fleet.Fault
		for range maxRounds {
			must(t, l.ReconcileNodes(t.Context()))
			all = report()
		}
		if len(all) != 1 || all[0].Urgent || !strings.Contains(all[0].Reason, "port 50000") {
			t.Errorf("its troubles are %+v", all)
		}
		h := l.health(t)
		if running, voters := h.CountVoters(); !h.API.OK || !h.Etcd.OK || h.Talos.OK || running != 3 || voters != 3 {
			t.Errorf("its health: %+v", h)
		}
		if said := l.eventTexts(t, "server.unhealthy"); len(said) > 0 {
			t.Errorf("the events say %q", said)
		}
		k, err := operation.New(l.app.Operations.Env).Kubernetes(t.Context(), c.ID) // as in a manager that starts now
		must(t, err)
		defer k.Close()
		if nodes, err := k.Nodes(t.Context()); err != nil || len(nodes) != 4 {
			t.Errorf("Kubernetes lists %d nodes, %v", len(nodes), err)
		}
		l.blockTalos.Store(false)
		must(t, l.ReconcileNodes(t.Context()))
		if h := l.health(t); !h.Talos.OK {
			t.Errorf("it is open again: %+v", h)
		}
	})
}

// Dead nodes use up the time of a check. A node that was not queried has no fault, and control planes are queried first.
func TestManyDeadNodesCauseNoFaultsOnOtherNodes(t *testing.T) {
	tier.Race(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		for i := range 150 {
			s, err := l.app.Manager.AddServer(t.Context(), "test", client.NewServer{Name: fmt.Sprintf("a-%d", i), Address: fmt.Sprintf("198.18.0.%d", i+1)}) // an unused address
			must(t, err)
			_, err = l.Store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
			must(t, err)
			must(t, l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready))
		}
		report, err := health.Inspect(t.Context(), l.app.Operations, c.ID)
		must(t, err)
		unasked := map[string]bool{}
		for _, n := range report.Nodes {
			unasked[n.Server.ID] = n.Skipped
			if n.Server.Assignment.Role == fleet.ControlPlane && n.Problem != "" {
				t.Errorf("%s: %s", n.Server.Name, n.Problem)
			}
		}
		silent := 0
		for _, trouble := range report.Faults() {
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
		one := report.Nodes[slices.IndexFunc(report.Nodes, func(n operation.NodeReport) bool { return n.Skipped })]
		for _, check := range []string{fleet.FaultTalos, "disk /var"} {
			if report.CouldDetect(fleet.Fault{ServerID: one.Server.ID, Node: one.Server.Hostname(), Check: check}) {
				t.Errorf("%s: nobody can say that its trouble %q is over", one.Server.Name, check)
			}
		}
	})
}

package operation_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// hesitant is who orders upgrades, and cancels them once Talos is installed.
const hesitant = "hesitant"

// installed has a cluster that runs, with older versions.
func (l *lab) installed(t *testing.T, talos, kubernetes string, names ...string) fleet.Cluster {
	t.Helper()
	c := l.cluster(t, nil, names)
	if _, err := l.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{TalosVersion: &talos, KubernetesVersion: &kubernetes}); err != nil {
		t.Fatal(err)
	}
	dies := diesOnce()
	l.engine(t, workflow.Options{Lease: 6 * time.Second, AfterStep: func(op fleet.Operation, step string) error {
		done := slices.ContainsFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == "install Talos" && s.State == fleet.Succeeded })
		if op.Actor == hesitant && step == "install Talos" && done {
			return l.ops.Cancel(t.Context(), hesitant, op.ID)
		}
		return dies(op, step)
	}})
	var installs []fleet.Operation
	for _, name := range names {
		installs = append(installs, l.install(t, name))
	}
	for _, op := range installs {
		l.succeeds(t, op.ID)
	}
	if err := l.reconcile.LookAtNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// back takes the worker back to Talos 1.13.9.
func (l *lab) back(t *testing.T) fleet.Operation {
	t.Helper()
	op := l.does(t, verb.Rollback.Kind, `{"yes": true, "pods": "leave"}`)
	if got := l.runs(t, "worker-1"); got != "v1.13.9" {
		t.Fatalf("rolled back, the worker runs %s", got)
	}
	return op
}

// asks is the question before an operation on the worker begins.
func (l *lab) asks(t *testing.T, v verb.Verb, text string) {
	t.Helper()
	f, err := l.ops.Foresee(t.Context(), v.Kind, "worker-1", nil)
	if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, text) {
		t.Errorf("%s asks %q, not %q: %v, %v", v.Kind, f.Question.Text, text, f.Problem, err)
	}
}

// A worker is upgraded in other ways than the usual one. Where that fails, what the error names as the next step is done.
func TestAnUpgradeThatGoesAnotherWayEndsWell(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		c := l.installed(t, "v1.13.9", "v1.34.1", "control-plane-1", "worker-1")
		l.hasNoOtherTalos(t)
		l.losesItsInstaller(t)
		l.givesUpWhatWaits(t)
		l.installsOwnImages(t)
		l.hangs(t, c)
	})
}

// hasNoOtherTalos rolls a node back that was never upgraded.
func (l *lab) hasNoOtherTalos(t *testing.T) {
	t.Helper()
	l.asks(t, verb.Rollback, "If no other Talos is on its disk")
	op, err := l.ops.Start(t.Context(), "test", verb.Rollback.Kind, "worker-1", []byte(`{"yes": true, "pods": "leave"}`))
	if err != nil {
		t.Fatal(err)
	}
	op = l.finish(t, op.ID, 60*time.Second)
	if op.State != fleet.Failed || !strings.Contains(op.Error, "has no other Talos on its disk than v1.13.9") || !strings.Contains(op.Hint, "talos-manager server upgrade worker-1") {
		l.dump(t, op)
		t.Errorf("without another Talos, it is %s: %s; %s", op.State, op.Error, op.Hint)
	}
	if got := l.runs(t, "worker-1"); got != "v1.13.9" || l.node(t, "worker-1").Unschedulable {
		t.Errorf("it runs %s, or is cordoned", got)
	}
}

// losesItsInstaller cuts the connection on which the installer says how it does. It works on, and nobody starts another one.
func (l *lab) losesItsInstaller(t *testing.T) {
	t.Helper()
	id := l.upgrade(t, "test", "worker-1", `{"yes": true, "pods": "leave"}`).ID
	workflowtest.Await(t, l.store, id, 60*time.Second, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "the installer of Talos") })
	l.cut("worker-1")
	l.says(t, l.succeeds(t, id), "nobody has heard how the installer ended", "it runs Talos v1.14.1")
	l.back(t)
}

// givesUpWhatWaits cancels an upgrade between the install and the reboot. Everybody who would reboot the node is told, and a rollback gives the new
// Talos up.
func (l *lab) givesUpWhatWaits(t *testing.T) {
	t.Helper()
	op := l.finish(t, l.upgrade(t, hesitant, "worker-1", `{"yes": true, "pods": "leave"}`).ID, 60*time.Second)
	if op.State != fleet.Cancelled {
		l.dump(t, op)
		t.Fatalf("cancelled, it is %s", op.State)
	}
	l.says(t, op, "Talos v1.14.1 is installed on worker-1, and runs from its next reboot on: talos-manager server reboot worker-1")
	l.atReboot(t, "worker-1", "Talos v1.14.1")
	l.asks(t, verb.Reboot, "Talos v1.14.1 is installed on it, and waits")
	l.asks(t, verb.Shutdown, "Talos v1.14.1 is installed on it, and waits")
	l.asks(t, verb.Rollback, "give up the Talos that waits for its reboot, and boot v1.13.9")

	l.back(t)
	l.atReboot(t, "worker-1", "")
	l.does(t, verb.Reboot.Kind, `{"yes": true, "pods": "leave"}`)
	if got := l.runs(t, "worker-1"); got != "v1.13.9" {
		t.Errorf("what was given up boots all the same: %s", got)
	}
}

// installsOwnImages takes an installer of one's own, and the signed one of the factory where the firmware starts no other.
func (l *lab) installsOwnImages(t *testing.T) {
	t.Helper()
	_, err := l.ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"image": "registry.example.com/infra/installer"}`))
	refuses(t, "an image without a version", err, "nobody knows which Talos is in image", "--to v1.14.1")
	const own = "registry.example.com/infra/installer:v1.14.1"
	l.says(t, l.succeeds(t, l.upgrade(t, "test", "worker-1", `{"yes": true, "pods": "leave", "image": "`+own+`"}`).ID), "with "+own, "it runs Talos v1.14.1")
	m := l.machine(t, "worker-1")
	m.Fault(func(f *world.Faults) { f.SecureBoot = true })
	l.back(t)
	l.says(t, l.succeeds(t, l.upgrade(t, "test", "worker-1", `{"yes": true, "pods": "leave"}`).ID), "metal-installer-secureboot/", "it runs Talos v1.14.1")
	l.back(t)
	m.Fault(func(f *world.Faults) { f.SecureBoot = false })
}

// hangs upgrades a node to a Talos whose kernel hangs on it. A reboot by force does not help, so it is installed anew, as the error says.
func (l *lab) hangs(t *testing.T, c fleet.Cluster) {
	t.Helper()
	l.machine(t, "worker-1").Fault(func(f *world.Faults) { f.KernelHangs = "v1.14.1" })
	id := l.upgrade(t, "test", "worker-1", `{"yes": true, "pods": "leave"}`).ID
	for _, hard := range []bool{false, true} {
		if hard {
			op, err := l.ops.Start(t.Context(), "test", verb.Reboot.Kind, "worker-1", []byte(`{"yes": true, "hard": true}`))
			if err != nil {
				t.Fatalf("%v; %s", err, fleet.HintOf(err))
			}
			id = op.ID
		}
		op := l.finish(t, id, 5*time.Minute)
		if op.State != fleet.Failed || !strings.Contains(op.Error, "Talos on worker-1 to answer") {
			l.dump(t, op)
			t.Fatalf("with a kernel that hangs, it is %s: %s", op.State, op.Error)
		}
		if next := "talos-manager server leave worker-1 --lost, then talos-manager server assign worker-1 --cluster prod --role worker, then talos-manager server install worker-1"; !hard && !strings.Contains(op.Hint, next) {
			t.Errorf("it does not say how to go on: %s", op.Hint)
		}
	}

	l.leaves(t, "test", "worker-1", `{"yes": true, "lost": true}`)
	l.assign(t, "worker-1", c)
	l.installsAgain(t, "worker-1")
	if got := l.runs(t, "worker-1"); got != "v1.13.9" {
		t.Errorf("installed anew, it runs %s", got)
	}
}

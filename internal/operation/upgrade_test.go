package operation_test

import (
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
)

// runs is the Talos that the node of a server says it runs.
func (l *lab) runs(t *testing.T, name string) string {
	t.Helper()
	s, err := l.store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	n, err := l.ops.OwnNode(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	v, err := n.Version(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s.TalosVersion != v.Tag {
		t.Errorf("%s runs Talos %s, its record has %s", name, v.Tag, s.TalosVersion)
	}
	return v.Tag
}

func (l *lab) upgrade(t *testing.T, actor, name, options string) fleet.Operation {
	t.Helper()
	op, err := l.ops.Start(t.Context(), actor, verb.Upgrade.Kind, name, []byte(options))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	return op
}

// A cluster goes from Talos 1.12, which upgrades itself as a whole, to 1.13 and to 1.14, where we reboot it.
func TestTalosIsUpgraded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		l.cluster(t, nil, []string{"control-plane-1", "worker-1"})
		version, kubernetes := "v1.12.4", "v1.34.1"
		if _, err := l.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{TalosVersion: &version, KubernetesVersion: &kubernetes}); err != nil {
			t.Fatal(err)
		}
		l.engine(t, workflow.Options{AfterStep: diesOnce(), Lease: 6 * time.Second})
		for _, op := range []fleet.Operation{l.install(t, "control-plane-1"), l.install(t, "worker-1")} {
			l.succeeds(t, op.ID)
		}

		_, err := l.ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"to": "v1.14.1"}`))
		refuses(t, "two minors at once", err, "minor by minor", "server upgrade worker-1 --to v1.13.9")
		_, err = l.ops.Start(t.Context(), "test", verb.Upgrade.Kind, "worker-1", []byte(`{"to": "v1.12.1"}`))
		refuses(t, "an older one", err, "newer than v1.12.1", "later version")
		_, err = l.ops.Start(t.Context(), "test", verb.Upgrade.Kind, "control-plane-1", nil)
		refuses(t, "the only control plane", err, "has no quorum", "server upgrade control-plane-1 --lose-quorum")

		l.survives(t, l.upgrade(t, unlucky, "worker-1", `{"yes": true}`).ID)
		if got := l.runs(t, "worker-1"); got != "v1.13.9" {
			t.Errorf("the worker runs %s", got)
		}
		l.succeeds(t, l.upgrade(t, "test", "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID)
		if d := l.differs(t); d != "" {
			t.Errorf("after the upgrade, the nodes differ in %s", d)
		}
		l.upgradesInTheEnd(t)
		l.rollsBack(t)
		l.succeeds(t, l.upgrade(t, "test", "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID)
		if d := l.differs(t); d != "" {
			t.Errorf("after the second upgrade, the nodes differ in %s", d)
		}
		op := l.succeeds(t, l.upgrade(t, "test", "worker-1", `{}`).ID)
		l.says(t, op, "runs Talos v1.14.1 already")
		if err := l.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Error(err)
		}
		if c, err := l.store.Cluster(t.Context(), "prod"); err != nil || c.TalosVersion != "v1.14.1" || !strings.HasPrefix(c.Form(), "v1.12") {
			t.Errorf("the cluster runs %s in the form of %s, %v", c.TalosVersion, c.Form(), err)
		}
	})
}

// upgradesInTheEnd upgrades a worker from Talos 1.13 on which everything goes wrong once.
func (l *lab) upgradesInTheEnd(t *testing.T) {
	t.Helper()
	m := l.machine(t, "worker-1")
	fails := func(id string, text ...string) {
		t.Helper()
		op := l.finish(t, id, 60*time.Second)
		for _, words := range text {
			if op.State != fleet.Failed || !strings.Contains(op.Error+" "+op.Hint, words) {
				l.dump(t, op)
				t.Fatalf("it is %s and does not say %q: %s; %s", op.State, words, op.Error, op.Hint)
			}
		}
		if got := l.runs(t, "worker-1"); got != "v1.13.9" || l.node(t, "worker-1").Unschedulable {
			t.Errorf("after it has failed, the worker runs %s, or is cordoned", got)
		}
	}
	again := func(id string) {
		t.Helper()
		if err := l.ops.Retry(t.Context(), "test", id); err != nil {
			t.Fatal(err)
		}
	}

	l.guest(t, "worker-1", "kept", map[string]string{"kept": "yes"})
	op := l.finish(t, l.upgrade(t, "test", "worker-1", `{"yes": true}`).ID, 60*time.Second)
	if op.State != fleet.Asking || !strings.Contains(op.Question.Text, "pod default/kept") {
		t.Fatalf("with a pod that cannot leave, it is %s: %s", op.State, op.Question.Text)
	}
	if err := l.ops.Approve(t.Context(), "test", op.ID, "give-up"); err != nil {
		t.Fatal(err)
	}
	fails(op.ID, "default/kept")
	if l.logSays(t, op.ID, "installing Talos") {
		t.Error("it installs before the pods have left")
	}

	m.Fault(func(f *world.Faults) { f.InstallerExits = 7 })
	id := l.upgrade(t, "test", "worker-1", `{"yes": true, "pods": "leave"}`).ID
	fails(id, "the installer ended with exit code 7", "server reboot worker-1", "operation retry")
	m.Fault(func(f *world.Faults) { f.InstallerExits, f.TalosFails = 0, "v1.14.1" })
	again(id)
	fails(id, "may be installed", "reboot it first: talos-manager server reboot worker-1")
	l.does(t, verb.Reboot.Kind, `{"yes": true, "pods": "leave"}`)
	again(id)
	fails(id, "runs Talos v1.13.9 again", "operation retry")

	m.Fault(func(f *world.Faults) { f.TalosFails = "" })
	l.guest(t, "worker-1", "kept-again", map[string]string{"kept": "yes"})
	op = l.finish(t, l.upgrade(t, unlucky, "worker-1", `{"yes": true, "to": "v1.14.1"}`).ID, 15*time.Minute)
	time.Sleep(90 * 60 * l.pause()) // nobody reads the question, and Talos deletes the installer
	if err := l.ops.Approve(t.Context(), "test", op.ID, "leave"); err != nil {
		t.Fatal(err)
	}
	op = l.survives(t, op.ID)
	l.says(t, op, "the node has the installer", "installing Talos v1.14.1", "installation of v1.14.1 complete", "it runs Talos v1.14.1")
	if got := l.runs(t, "worker-1"); got != "v1.14.1" || l.node(t, "worker-1").Unschedulable {
		t.Errorf("the worker runs %s", got)
	}
	l.atReboot(t, "worker-1", "")
}

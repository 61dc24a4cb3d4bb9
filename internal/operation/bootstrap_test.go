package operation_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// bootstrap finds the cluster's newest bootstrap operation.
func (l *lab) bootstrap(t *testing.T, c fleet.Cluster) fleet.Operation {
	t.Helper()
	all, err := l.store.Operations(t.Context(), store.OperationFilter{ClusterID: c.ID, Kind: verb.Bootstrap.Kind, Limit: 1})
	if err != nil || len(all) == 0 {
		t.Fatalf("no bootstrap: %v", err)
	}
	return all[0]
}

// The control plane that was chosen dies for good before etcd was started. A person takes it out, and another bootstraps; if
// the call may have reached it, only after they said that it is off.
func TestALostControlPlaneDoesNotBlockTheBootstrap(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why    string
		called bool
	}{{"it was never called", false}, {"it may have been called", true}} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLabWith(t, quick, rescuehost.Options{})
				c := l.cluster(t, nil, []string{"control-plane-2", "control-plane-1"}) // the first is the endpoint
				var lost atomic.Bool
				l.engine(t, workflow.Options{AfterStep: func(op fleet.Operation, step string) error {
					if step != "choose the control plane" {
						return nil
					}
					c, err := l.store.Cluster(context.WithoutCancel(t.Context()), c.ID)
					if c.BootstrapServerID != "" && !lost.Swap(true) {
						l.machine(t, "control-plane-1").PowerCut()
					}
					return err
				}})
				first := l.install(t, "control-plane-1")
				op := l.finish(t, l.bootstrap(t, c).ID, 60*time.Second)
				if op.State != fleet.Failed || !strings.Contains(op.Hint, "server assign control-plane-1 --cluster ''") || !strings.Contains(op.Hint, "operation retry "+op.ID) {
					l.dump(t, op)
					t.Fatalf("bootstrap is %s", op.State)
				}
				if tc.called {
					if err := l.store.SetSetting(t.Context(), "bootstrap-called."+c.ID, first.ServerID); err != nil {
						t.Fatal(err)
					}
				}
				l.finish(t, first.ID, 60*time.Second)
				leave := client.AssignmentChange{Cluster: new(string)}
				if _, err := l.manager.Assign(t.Context(), "test", "control-plane-1", leave); err != nil {
					t.Fatal(err)
				}
				second := l.install(t, "control-plane-2")
				op = l.bootstrap(t, c)
				if tc.called {
					l.asksFor(t, op.ID, "control-plane-1")
				}
				l.succeeds(t, op.ID)
				if c, err := l.store.Cluster(t.Context(), c.ID); err != nil || c.BootstrapServerID != second.ServerID || c.BootstrappedAt.IsZero() {
					t.Errorf("%s bootstrapped, want %s; %v", c.BootstrapServerID, second.ServerID, err)
				}
			})
		})
	}
}

// Until etcd has data, the call that began it is only in the memory of its node: whoever reboots that, or whose etcd gives up, needs another one.
func TestABootstrapThatIsLostIsCalledAgain(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why    string
		faults world.Faults
		cut    bool
	}{
		{"the image of etcd comes late", world.Faults{EtcdImageGone: 2}, false},
		{"the power fails while the image comes", world.Faults{EtcdTime: 10 * time.Minute}, true},
		{"Talos is busy", world.Faults{NotNow: 2}, false},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				c := l.cluster(t, nil, []string{"control-plane-1"})
				m := l.machine(t, "control-plane-1")
				m.Fault(func(f *world.Faults) { *f = tc.faults })
				l.engine(t, workflow.Options{})
				l.install(t, "control-plane-1")
				for tc.cut {
					time.Sleep(l.pause())
					called, err := l.store.Setting(t.Context(), "bootstrap-called."+c.ID)
					if err != nil {
						t.Fatal(err)
					}
					if tc.cut = called == ""; !tc.cut {
						m.PowerCut()
						m.PowerOn()
					}
				}
				l.succeeds(t, l.bootstrap(t, c).ID)
				if c, err := l.store.Cluster(t.Context(), c.ID); err != nil || c.BootstrappedAt.IsZero() {
					t.Errorf("it counts as never bootstrapped, %v", err)
				}
			})
		})
	}
}

// asksFor answers an operation's question, first wrong, then with the name it asks for.
func (l *lab) asksFor(t *testing.T, id, name string) {
	t.Helper()
	op := l.finish(t, id, 60*time.Second)
	if op.State != fleet.Asking || !strings.Contains(op.Question.Text, name) {
		l.dump(t, op)
		t.Fatalf("it is %s", op.State)
	}
	if err := l.ops.Approve(t.Context(), "test", id, "yes"); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("an answer that does not name the server: %v", err)
	}
	if err := l.ops.Approve(t.Context(), "test", id, name); err != nil {
		t.Fatal(err)
	}
}

// Somebody's cluster runs already, and its secrets were brought along. A new control plane must join it.
func TestAClusterThatRunsElsewhereIsNotBootstrapped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.cluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.engine(t, workflow.Options{})
		l.succeeds(t, l.install(t, "control-plane-1").ID)

		known, err := l.manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "known", Endpoint: c.Endpoint, Secrets: string(c.Secrets)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.manager.Assign(t.Context(), "test", "control-plane-2", client.AssignmentChange{Cluster: &known.Name}); err != nil {
			t.Fatal(err)
		}
		l.succeeds(t, l.install(t, "control-plane-2").ID)
		op := l.succeeds(t, l.bootstrap(t, known).ID)
		lines, err := l.store.OperationLog(t.Context(), op.ID, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		text := ""
		for _, line := range lines {
			text += line.Text + "\n"
		}
		if !strings.Contains(text, "nothing to bootstrap") || strings.Contains(text, "etcd bootstrapped") {
			t.Errorf("the bootstrap says\n%s", text)
		}
		k, err := l.ops.Kubernetes(t.Context(), known.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if nodes, err := k.Nodes(t.Context()); err != nil || len(nodes) != 2 {
			t.Errorf("%d nodes, %v", len(nodes), err)
		}
	})
}

func TestAControlPlaneThatEtcdCountsIsNotWiped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.cluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.engine(t, workflow.Options{})
		ids := []string{l.install(t, "control-plane-1").ID, l.install(t, "control-plane-2").ID}
		for _, id := range ids {
			l.succeeds(t, id)
		}
		again := func(text, hint string) {
			t.Helper()
			m := l.machine(t, "control-plane-2")
			boots := m.Boots()
			op, err := l.ops.Install(t.Context(), "test", "control-plane-2", install.Options{Wipe: true})
			if err != nil {
				t.Fatal(err)
			}
			op = l.finish(t, op.ID, 60*time.Second)
			if op.State != fleet.Failed || op.Step != "check the records" || !strings.Contains(op.Error, text) || !strings.Contains(op.Hint, hint) {
				l.dump(t, op)
				t.Fatalf("%s at %q: %s", op.State, op.Step, op.Error)
			}
			if m.Boots() != boots {
				t.Error("it was rebooted")
			}
		}
		l.becomes(t, "control-plane-2", fleet.Broken)
		again("still has control-plane-2 as a member", "reset --graceful")
		l.becomes(t, "control-plane-1", fleet.Known) // taken out by force
		again("has no other control plane than", "new cluster")
	})
}

func (l *lab) becomes(t testing.TB, name string, state fleet.State) {
	t.Helper()
	s, err := l.store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.store.SetState(context.WithoutCancel(t.Context()), s.ID, s.State, state); err != nil {
		t.Fatal(err)
	}
}

// A cluster's config says another Kubernetes than the cluster: what it began with is what everybody joins with.
func TestTheKubernetesThatTheClusterBeganWithIsNoted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.cluster(t, nil, []string{"control-plane-1"})
		older, err := l.manager.SaveConfig(t.Context(), "test", fleet.Config{Name: "older", Contents: fleet.Contents{KubernetesVersion: "v1.35.2"}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{Config: &older.Name}); err != nil {
			t.Fatal(err)
		}
		l.engine(t, workflow.Options{})
		l.succeeds(t, l.install(t, "control-plane-1").ID)
		l.succeeds(t, l.bootstrap(t, c).ID)
		if c, err = l.store.Cluster(t.Context(), c.ID); err != nil || c.KubernetesVersion != "v1.35.2" {
			t.Errorf("the cluster runs %s, %v", c.KubernetesVersion, err)
		}
		k, err := l.ops.Kubernetes(t.Context(), c.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if v, err := k.Version(t.Context()); err != nil || v != "v1.35.2" {
			t.Errorf("its API says %s, %v", v, err)
		}
	})
}

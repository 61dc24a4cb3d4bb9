// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package cluster_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The chosen control plane fails permanently before etcd starts. A user unassigns it, and another one bootstraps. If the call
// may have reached the first, the user must confirm that it is off.
func TestALostControlPlaneDoesNotBlockTheBootstrap(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why    string
		called bool
	}{{"it was never called", false}, {"it may have been called", true}} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
				c := l.CreateCluster(t, nil, []string{"control-plane-2", "control-plane-1"}) // the first is the endpoint
				var lost atomic.Bool
				l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, step string) error {
					if step != "choose the control plane" {
						return nil
					}
					c, err := l.Store.Cluster(context.WithoutCancel(t.Context()), c.ID)
					if c.BootstrapServerID != "" && !lost.Swap(true) {
						l.Machine(t, "control-plane-1").CutPower()
					}
					return err
				}})
				first := l.StartInstall(t, "control-plane-1")
				op := l.Wait(t, l.LastBootstrap(t, c).ID, 60*time.Second)
				if op.State != fleet.Failed || !strings.Contains(op.Hint, "server assign control-plane-1 --cluster ''") || !strings.Contains(op.Hint, "operation retry "+op.ID) {
					l.LogOperation(t, op)
					t.Fatalf("bootstrap is %s", op.State)
				}
				if tc.called {
					if err := l.Store.SetSetting(t.Context(), "bootstrap-called."+c.ID, first.ServerID); err != nil {
						t.Fatal(err)
					}
				}
				l.Wait(t, first.ID, 60*time.Second)
				leave := client.AssignmentChange{Cluster: new(string)}
				if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", leave); err != nil {
					t.Fatal(err)
				}
				second := l.StartInstall(t, "control-plane-2")
				op = l.LastBootstrap(t, c)
				if tc.called {
					approveWithName(t, l, op.ID, "control-plane-1")
				}
				l.WaitSuccess(t, op.ID)
				if c, err := l.Store.Cluster(t.Context(), c.ID); err != nil || c.BootstrapServerID != second.ServerID || c.BootstrappedAt.IsZero() {
					t.Errorf("%s bootstrapped, want %s; %v", c.BootstrapServerID, second.ServerID, err)
				}
			})
		})
	}
}

// Until etcd has data, the bootstrap call exists only in the node's memory. It must be repeated if the node reboots or its etcd gives up.
func TestABootstrapThatIsLostIsCalledAgain(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		why    string
		faults world.Faults
		cut    bool
	}{
		{"the image of etcd comes late", world.Faults{EtcdPullFails: 2}, false},
		{"the power fails while the image comes", world.Faults{EtcdStartTime: 10 * time.Minute}, true},
		{"Talos is busy", world.Faults{BusyRejections: 2}, false},
	} {
		t.Run(tc.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t)
				c := l.CreateCluster(t, nil, []string{"control-plane-1"})
				m := l.Machine(t, "control-plane-1")
				m.SetFaults(func(f *world.Faults) { *f = tc.faults })
				l.StartEngine(t, workflow.Options{})
				l.StartInstall(t, "control-plane-1")
				for tc.cut {
					time.Sleep(l.WorldSecond())
					called, err := l.Store.Setting(t.Context(), "bootstrap-called."+c.ID)
					if err != nil {
						t.Fatal(err)
					}
					if tc.cut = called == ""; !tc.cut {
						m.CutPower()
						m.PowerOn()
					}
				}
				l.WaitSuccess(t, l.LastBootstrap(t, c).ID)
				if c, err := l.Store.Cluster(t.Context(), c.ID); err != nil || c.BootstrappedAt.IsZero() {
					t.Errorf("it counts as never bootstrapped, %v", err)
				}
			})
		})
	}
}

// approveWithName answers an operation's question, first wrongly, then with the name that it asks for.
func approveWithName(t *testing.T, l *operationtest.Lab, id, name string) {
	t.Helper()
	op := l.Wait(t, id, 60*time.Second)
	if op.State != fleet.Asking || !strings.Contains(op.Question.Text, name) {
		l.LogOperation(t, op)
		t.Fatalf("it is %s", op.State)
	}
	if err := l.Ops.Approve(t.Context(), "test", id, "yes"); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("an answer that does not name the server: %v", err)
	}
	if err := l.Ops.Approve(t.Context(), "test", id, name); err != nil {
		t.Fatal(err)
	}
}

// The cluster already runs elsewhere, and its secrets were imported. A new control plane must join it.
func TestAClusterThatRunsElsewhereIsNotBootstrapped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)

		known, err := l.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "known", Endpoint: c.Endpoint, Secrets: string(c.Secrets)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-2", client.AssignmentChange{Cluster: &known.Name}); err != nil {
			t.Fatal(err)
		}
		elsewhere := client.AssignmentChange{Cluster: new(""), Force: true}
		if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", elsewhere); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-2").ID)
		op := l.WaitSuccess(t, l.LastBootstrap(t, known).ID)
		lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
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
		k, err := l.Ops.Kubernetes(t.Context(), known.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if nodes, err := k.Nodes(t.Context()); err != nil || len(nodes) != 2 {
			t.Errorf("%d nodes, %v", len(nodes), err)
		}
	})
}

// A config overrides the cluster's Kubernetes version. Later nodes join with the version that the cluster started with.
func TestTheInitialKubernetesVersionIsRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		older, err := l.Manager.SaveConfig(t.Context(), "test", fleet.Config{Name: "older", Contents: fleet.Contents{KubernetesVersion: "v1.35.2"}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Manager.Assign(t.Context(), "test", "control-plane-1", client.AssignmentChange{Config: &older.Name}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
		l.WaitSuccess(t, l.LastBootstrap(t, c).ID)
		if c, err = l.Store.Cluster(t.Context(), c.ID); err != nil || c.KubernetesVersion != "v1.35.2" {
			t.Errorf("the cluster runs %s, %v", c.KubernetesVersion, err)
		}
		k, err := l.Ops.Kubernetes(t.Context(), c.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if v, err := k.Version(t.Context()); err != nil || v != "v1.35.2" {
			t.Errorf("its API says %s, %v", v, err)
		}
	})
}

func TestAnImportedClusterAsksBeforeItStartsEmpty(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		managetest.Must(t, l.Store.SetSetting(t.Context(), manage.RanElsewhereKey(c), "yes"))
		l.StartEngine(t, workflow.Options{})
		l.StartInstall(t, "control-plane-1")

		op := l.Wait(t, l.LastBootstrap(t, c).ID, time.Minute)
		if op.State != fleet.Asking || l.LogContains(t, op.ID, "bootstrapping etcd") {
			t.Fatalf("the bootstrap is %s", op.State)
		}
		approveWithName(t, l, op.ID, c.Name)
		l.WaitSuccess(t, op.ID)
	})
}

// The endpoint does not answer, so only the control plane that is not taken over can tell that etcd runs.
func TestAControlPlaneThatIsNotTakenOverPreventsTheBootstrap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := operationtest.New(t), t.Context()
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2"})
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)

		known := managetest.OK(l.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "known", Endpoint: "https://192.0.2.1:6443", Secrets: string(c.Secrets)}))(t)
		managetest.OK(l.Manager.Assign(ctx, "test", "control-plane-1", client.AssignmentChange{Cluster: new(""), Force: true}))(t)
		for _, name := range []string{"control-plane-1", "control-plane-2"} {
			l.Assign(t, name, known)
		}
		managetest.OK(l.Ops.DetectUnadoptedNode(ctx, l.Server(t, "control-plane-1")))(t)
		l.StartInstall(t, "control-plane-2")

		op := l.WaitUntil(t, l.LastBootstrap(t, known).ID, time.Minute, func(op fleet.Operation) bool { return op.Step == "wait for etcd" })
		l.WantLog(t, op, "etcd has data on control-plane-1")
	})
}

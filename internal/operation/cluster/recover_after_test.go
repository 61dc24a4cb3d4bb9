package cluster_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// After the snapshot, nodes joined and left, cordons changed and a rule was added. The restore loses all of this in Kubernetes.
func TestChangesSinceASnapshotAreReappliedAfterARecovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-repaired", "worker-drained", "worker-left")
		order := func(v verb.Verb, name, options string) {
			op, err := l.Ops.Start(t.Context(), "test", v.Kind, name, []byte(options))
			if err != nil {
				t.Fatalf("%v; %s", err, fleet.HintOf(err))
			}
			l.WaitSuccess(t, op.ID)
		}
		order(verb.Drain, "worker-repaired", `{"yes": true}`)
		var data bytes.Buffer
		l.WithNode(t, "control-plane-1", func(n *talos.Node) error { return n.WriteEtcdSnapshot(t.Context(), &data) })

		order(verb.Uncordon, "worker-repaired", `{}`)
		order(verb.Drain, "worker-drained", `{"yes": true}`)
		order(verb.Leave, "worker-left", `{"yes": true}`)
		l.Sim.AddCloud(operationtest.CloudToken, "worker-joined")
		if err := l.Reconciler.SyncAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.Assign(t, l.WaitBooted(t, "worker-joined").Name, fleet.Cluster{Name: "prod"})
		l.WaitSuccess(t, l.StartInstall(t, "worker-joined").ID)
		l.AddRule(t, "worker", map[string]string{"tier": "web"})
		joined := l.KubeNodeAfterReconcile(t, "worker-joined")

		snapshot, err := l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "etcd.db", time.Time{}, &data)
		if err != nil {
			t.Fatal(err)
		}
		order(verb.Recover, "prod", `{"yes": true, "rollBack": true, "snapshot": "`+snapshot.ID+`"}`)
		if n := l.KubeNodeAfterReconcile(t, "worker-repaired"); n.Unschedulable || n.Labels["tier"] != "web" {
			t.Errorf("the node that was uncordoned is %+v", n)
		}
		if n := l.KubeNodeAfterReconcile(t, "worker-drained"); !n.Unschedulable {
			t.Error("the node that was drained takes pods")
		}
		if n := l.KubeNodeAfterReconcile(t, "worker-joined"); !n.Ready || n.UID == joined.UID || n.Labels["tier"] != "web" {
			t.Errorf("the node that joined is %+v", n)
		}
		if _, err := l.Kube(t).Node(t.Context(), "worker-left"); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("the node that left is back: %v", err)
		}
	})
}

// Right after a recovery from a snapshot that predates an upgrade, the Node object shows the old Talos version.
func TestARecoveryKeepsTheRecordedTalosVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "control-plane-1"
		l := operationtest.NewWithClusterVersions(t, "v1.14.0", "v1.36.3", name)
		var data bytes.Buffer
		l.WithNode(t, name, func(n *talos.Node) error { return n.WriteEtcdSnapshot(t.Context(), &data) })
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, name, `{"to": "v1.14.1", "yes": true, "loseQuorum": true, "pods": "stop"}`).ID)
		l.KubeNodeAfterReconcile(t, name)

		recoverByHand(t, l, name, &data)
		for answered := 0; answered < 20; time.Sleep(l.Ops.Paced(500 * time.Millisecond)) {
			if l.Reconciler.ReconcileNodes(t.Context()) == nil {
				answered++
			}
			c, err := l.Store.Cluster(t.Context(), "prod")
			if s := l.Server(t, name); err != nil || c.TalosVersion != "v1.14.1" || s.TalosVersion != "v1.14.1" {
				t.Fatalf("the cluster has Talos %s, its node %s: %v", c.TalosVersion, s.TalosVersion, err)
			}
		}
	})
}

func TestTheHealthHintReregistersANodeMissingFromTheSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const plane, worker = "control-plane-1", "worker-1"
		l := operationtest.New(t)
		l.CreateCluster(t, nil, []string{plane, worker})
		l.StartEngine(t, workflow.Options{})
		l.WaitSuccess(t, l.StartInstall(t, plane).ID)
		var data bytes.Buffer
		l.WithNode(t, plane, func(n *talos.Node) error { return n.WriteEtcdSnapshot(t.Context(), &data) })
		l.WaitSuccess(t, l.StartInstall(t, worker).ID)
		recoverByHand(t, l, plane, &data)
		time.Sleep(l.Ops.Paced(5 * time.Minute))

		look, err := health.Inspect(t.Context(), l.Ops, "prod")
		if err != nil || !slices.ContainsFunc(look.Faults(), func(x fleet.Fault) bool {
			return strings.Contains(x.Hint.Text, "service restart worker-1 kubelet. If that does not help, check the node: talosctl")
		}) {
			t.Fatalf("health says %+v, %v", look.Faults(), err)
		}
		l.WithNode(t, worker, func(n *talos.Node) error { return n.RestartKubelet(t.Context()) })
		if n := l.KubeNodeAfterReconcile(t, worker); !n.Ready {
			t.Errorf("its node is %+v", n)
		}
	})
}

// recoverByHand recovers etcd on the only control plane, as a user would with talosctl.
func recoverByHand(t *testing.T, l *operationtest.Lab, name string, snapshot *bytes.Buffer) {
	t.Helper()
	l.WithNode(t, name, func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
	time.Sleep(l.Ops.Paced(5 * time.Minute))
	l.WithNode(t, name, func(n *talos.Node) error { return n.RecoverEtcd(t.Context(), snapshot, true) })
}

func TestARecoveryReportsAKubeletThatWasNotRestarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		var data bytes.Buffer
		l.WithNode(t, "control-plane-1", func(n *talos.Node) error { return n.WriteEtcdSnapshot(t.Context(), &data) })
		snapshot, err := l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "etcd.db", time.Time{}, &data)
		if err != nil {
			t.Fatal(err)
		}
		l.Machine(t, "worker-1").CutPower()
		op := l.Start(t, verb.Recover, "prod", `{"yes": true, "rollBack": true, "snapshot": "`+snapshot.ID+`"}`)
		if op = l.WaitSuccess(t, op.ID); op.Outcome == "" {
			t.Error("it reports a plain success")
		}
		l.WantLog(t, op, "the kubelet on worker-1 was not restarted")
	})
}

package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// One control plane leaves, and another is lost right afterwards. The last one refuses to delete its data, so a user recovers
// etcd by hand from the stored snapshot.
func TestARetryFinishesARecoveryThatWasDoneByHand(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 1)
		l.FaultRand = nil
		l.StartManager(t)
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		order := func(kind, name, options string) fleet.Operation {
			t.Helper()
			op, err := l.TryStart(t, kind, name, options)
			if err != nil {
				t.Fatalf("%v; %s", err, fleet.HintOf(err))
			}
			return l.Wait(t, op.ID, time.Minute)
		}
		l.WaitSuccess(t, order(verb.Leave.Kind, "control-plane-3", `{"yes": true, "pods": "stop"}`).ID)
		l.CutPower(l.Node("control-plane-2"))

		last := l.Node("control-plane-1")
		last.SetRefuseResets(true)
		op := order(verb.Recover.Kind, "prod", `{"yes": true, "lost": "control-plane-2"}`) // the node that left need not be named
		if op.State != fleet.Failed || l.LogContains(t, op.ID, "to delete its etcd data and reboot") || !l.LogContains(t, op.ID, "control-plane-1 rejected the request") {
			l.LogOperation(t, op)
			t.Fatalf("the recovery is %s", op.State)
		}

		last.SetRefuseResets(false)
		stored, err := l.Store.EtcdSnapshots(t.Context(), l.Cluster.ID)
		if err != nil || len(stored) != 1 {
			t.Fatalf("kept are %v, %v", stored, err)
		}
		l.WithNode(t, last.Name, func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
		l.Sleep(time.Minute)
		l.WithNode(t, last.Name, func(n *talos.Node) error {
			return n.RecoverEtcd(t.Context(), l.Store.OpenEtcdSnapshot(t.Context(), stored[0]), stored[0].HasChecksum)
		})
		l.Sleep(time.Minute)

		boots := last.Machine.BootCount()
		if err := l.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		l.WantLog(t, l.WaitSuccess(t, op.ID), "only the final steps run", "workloads in other namespaces", "node control-plane-1 is Ready", "control-plane-2 is lost")
		l.WantOutcome(t, op.ID, "Recovered, kube-system not restarted") // the small lab serves no workloads
		if last.Machine.BootCount() != boots {
			t.Error("the etcd that was recovered by hand was deleted again")
		}
	})
}

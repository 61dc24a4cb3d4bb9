package operation_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// One control plane leaves, and another one is lost right after it. The last one refuses to delete its data, so somebody recovers etcd by
// hand from the snapshot that was kept.
func TestARetryFinishesARecoveryThatWasDoneByHand(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTale(t, 1)
		a.luck = nil
		a.lives(t)
		if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		order := func(kind, name, options string) fleet.Operation {
			t.Helper()
			op, err := a.order(t, kind, name, options)
			if err != nil {
				t.Fatalf("%v; %s", err, fleet.HintOf(err))
			}
			return a.finish(t, op.ID, time.Minute)
		}
		a.succeeds(t, order(verb.Leave.Kind, "control-plane-3", `{"yes": true, "pods": "stop"}`).ID)
		a.dies(a.small.node("control-plane-2"))

		last := a.small.node("control-plane-1")
		last.refusesResets(true)
		op := order(verb.Recover.Kind, "prod", `{"yes": true, "lost": "control-plane-2"}`) // the one that has left is not asked for
		if op.State != fleet.Failed || a.logSays(t, op.ID, "was told to delete") || !a.logSays(t, op.ID, "control-plane-1 did not accept the order") {
			a.dump(t, op)
			t.Fatalf("the recovery is %s", op.State)
		}

		last.refusesResets(false)
		kept, err := a.store.EtcdSnapshots(t.Context(), a.prod.ID)
		if err != nil || len(kept) != 1 {
			t.Fatalf("kept are %v, %v", kept, err)
		}
		a.atNode(t, last.name, func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
		a.passes(time.Minute)
		a.atNode(t, last.name, func(n *talos.Node) error {
			return n.RecoverEtcd(t.Context(), a.store.OpenEtcdSnapshot(t.Context(), kept[0]), kept[0].Hashed)
		})
		a.passes(time.Minute)

		boots := last.m.Boots()
		if err := a.ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.lab.says(t, a.succeeds(t, op.ID), "only the last steps are done", "programs in other namespaces", "node control-plane-1 is Ready", "control-plane-2 is lost")
		if last.m.Boots() != boots {
			t.Error("the etcd that was recovered by hand was deleted again")
		}
	})
}

package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestARecoveryDeletesNothingOnceControlPlanesAreBack(t *testing.T) {
	t.Parallel()
	const well = "has quorum: there is nothing to recover"
	for _, c := range []struct{ lost, back, text, hint string }{
		{"control-plane-2,control-plane-3", "control-plane-2,control-plane-3", well, "etcd status prod"},
		{"control-plane-2,control-plane-3", "control-plane-3", well, "etcd status prod"},
		{"control-plane-2,control-plane-3,spare-1", "control-plane-3", "control-plane-3 was declared lost but is reachable again", "cluster recover prod --lost=control-plane-2,spare-1"},
	} {
		t.Run(c.back+" of "+c.lost, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewSmallWithoutFaults(t)
				l.StartEngineWithHook(t, verb.Recover, "keep a snapshot", func(fleet.Operation) {
					for name := range strings.SplitSeq(c.back, ",") {
						l.Node(name).Machine.PowerOn()
					}
					l.Sleep(3 * time.Minute)
				})
				if strings.Contains(c.lost, "spare-1") {
					plane := fleet.ControlPlane
					if _, err := l.Manager.Assign(t.Context(), "test", "spare-1", client.AssignmentChange{Cluster: &l.Cluster.Name, Role: new(string(plane))}); err != nil {
						t.Fatal(err)
					}
					op, err := l.InstallOps.Install(t.Context(), "test", "spare-1", install.Options{Wipe: true})
					if err != nil {
						t.Fatal(err)
					}
					l.WaitSuccess(t, op.ID)
				}
				if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
					t.Fatal(err)
				}
				operationtest.PowerCutSetup(strings.Split(c.lost, ",")...)(l)
				op := l.Start(t, verb.Recover, "prod", `{"yes": true, "lost": "`+c.lost+`"}`)
				l.WantFailure(t, op.ID, c.text, c.hint)
				l.WantNotWiped(t, "control-plane-1", "control-plane-2", "control-plane-3")
			})
		})
	}
}

func TestARecoveryThatIsTriedAgainStartsFromTheNewestData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		operationtest.PowerCutSetup("control-plane-2", "control-plane-3")(l)
		l.StartEngineWithHook(t, verb.Recover, "wait for etcd", func(op fleet.Operation) {
			if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
				t.Error(err)
			}
		})
		op := l.Start(t, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-2,control-plane-3"}`)
		l.WaitUntil(t, op.ID, time.Hour, workflowtest.IsFinal)

		time.Sleep(24 * time.Hour)
		since := time.Now()
		n := l.Node("control-plane-1")
		l.Mu.Lock()
		n.EtcdFailed = true
		l.Mu.Unlock()
		n.SetVoting(false)
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		stored, err := l.Store.EtcdSnapshots(t.Context(), l.Cluster.ID)
		if err != nil || !slices.ContainsFunc(stored, func(s fleet.EtcdSnapshot) bool { return !s.MadeAt.Before(since) }) {
			t.Errorf("a day is lost: it keeps %+v, %v", stored, err)
		}
	})
}

func TestARecoveryAsksBeforeItDeletesTheUnreadableDataOfAStartingMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartEngine(t, workflow.Options{})
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		operationtest.PowerCutSetup("control-plane-3")(l)
		n := l.Node("control-plane-2")
		l.Mu.Lock()
		n.EtcdDamaged = true
		l.Mu.Unlock()
		n.SetVoting(false)
		l.Sleep(time.Hour)

		op := l.Start(t, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-3"}`)
		approveWithName(t, l.Lab, op.ID, n.Name)
		l.WantLog(t, l.WaitSuccess(t, op.ID), "discarding the etcd data on control-plane-2")
	})
}

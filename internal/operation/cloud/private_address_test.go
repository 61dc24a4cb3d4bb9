package cloud_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// In a private network, etcd and Kubernetes report addresses that the manager cannot reach.
func newPrivateCluster(t *testing.T, controlPlanes, workers int) *networkLab {
	l, _ := newHybridLab(t)
	prod := &client.NewCluster{Name: "prod", CloudNetwork: "lan"}
	l.create(client.NewServers{NewCluster: prod, ControlPlanes: controlPlanes, Workers: workers})
	return l
}

func TestEtcdMembersAreKnownByTheirPrivateAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newPrivateCluster(t, 3, 0)
		ctx, cluster, first := t.Context(), l.ClusterRecord(t), l.Server(t, firstPlane)
		l.SetState(t, "prod-control-plane-2", fleet.Installing)
		l.SetState(t, "prod-control-plane-3", fleet.Broken)

		view := l.Ops.Etcd.Inspect(ctx, cluster, []fleet.Server{first})
		if votes := view.VotesWithout(first); votes.OthersRunning != 2 {
			t.Errorf("running members count as down: %s", votes)
		}
		for _, m := range view.Members {
			if s, err := l.Ops.Etcd.ServerOf(ctx, m); err != nil || s.IPv4 != l.Server(t, m.Hostname).IPv4 {
				t.Errorf("member %s would be called at %s: %v", m.Hostname, s.IPv4, err)
			}
		}

		heir := fleet.Server{Name: "heir", Assignment: fleet.Assignment{PrivateIP: first.Assignment.PrivateIP}}
		err := l.Ops.Etcd.CheckNotMember(ctx, cluster, heir)
		operationtest.WantError(t, "the address of a member", err, "now the address of heir", "etcd remove")
	})
}

func TestDownKeepsTheKeysOfANodeThatIsKnownOnlyByItsPrivateAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newPrivateCluster(t, 1, 1), t.Context()
		plane, worker := l.Server(t, firstPlane), l.Server(t, "prod-worker-1")
		machine := l.Machine(t, worker.Name)
		l.Sim.Cloud.SetLabels(machine, nil) // as if it had been added by hand
		l.must(l.Manager.Assign(ctx, "test", worker.ID, client.AssignmentChange{Cluster: new(string)}))
		l.must(l.Store.SyncServers(ctx, plane.AccountID, []fleet.Server{plane}, nil, time.Now()))
		l.must(nil, l.Store.RemoveServer(ctx, worker.ID))

		_, err := l.TryStart(t, verb.DestroyCluster.Kind, "prod", down)
		operationtest.WantError(t, "down", err, "prod-worker-1 is Ready", "power it off")

		machine.CutPower()
		time.Sleep(120 * l.WorldSecond())
		l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "prod", down).ID)
	})
}

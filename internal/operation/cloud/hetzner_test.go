package cloud_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestOrdersOutliveAWithdrawnImage(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.WithdrawImage("debian-12")
		s.Sim.Cloud.WithdrawImage("debian-13")
		s.WaitSuccess(t, s.buy(workersIn(1, "fsn1")).Operation.ID)
	})
}

func TestAnOrderWaitsForItsPrivateNetwork(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.AddNetwork(operationtest.CloudToken, "lan", "eu-central")
		_, err := s.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{CloudNetwork: new("lan")})
		s.check(err)
		s.WaitSuccess(t, s.buy(workersIn(1, "fsn1")).Operation.ID)
		if s.Server(t, "prod-worker-1").Assignment.PrivateIP == "" {
			t.Error("it was installed without its private address")
		}

		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.AttachFails = 1 })
		s.Wait(t, s.buy(workersIn(1, "fsn1")).Operation.ID, time.Minute)
		if order := s.orders()[1]; order.InstallID != "" || !strings.Contains(order.Problem, "attach_to_network") {
			t.Errorf("after a failed attach: %+v", order)
		}
	})
}

func TestADeletedServerIsNotConfusedWithTheNextOwnerOfItsAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newNetworkLab(t), t.Context()
		l.must(l.Manager.AddAccount(ctx, "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}))
		l.Manager.QuickSecrets = true
		l.create(client.NewServers{NewCluster: &client.NewCluster{Name: "prod", Firewall: true}, ControlPlanes: 1, Workers: 1})
		l.Sim.Cloud.DeleteServer(l.Machine(t, "prod-worker-1"))
		time.Sleep(5 * l.WorldSecond())

		l.create(client.NewServers{Cluster: "prod", Workers: 1})
		deleted, successor := l.Server(t, "prod-worker-1"), l.Server(t, "prod-worker-2")
		if deleted.IPv4 != successor.IPv4 {
			t.Fatalf("%s was not reused", deleted.IPv4)
		}
		_, err := l.Ops.BootID(ctx, deleted)
		if err == nil || l.Ops.Prober.Talos(ctx, deleted).Err == nil {
			t.Error("the deleted server answers")
		}

		deleted.Assignment.PrivateIP, successor.Assignment.PrivateIP = "10.0.1.2", "10.0.1.2"
		l.must(l.Store.Assign(ctx, deleted.ID, deleted.Assignment))
		_, err = l.Store.Assign(ctx, successor.ID, successor.Assignment)
		operationtest.WantError(t, "a reused private address", err, "the deleted server", "server destroy prod-worker-1 --lost")
		heir := fleet.Server{Name: "heir", IPv4: l.Server(t, "prod-control-plane-1").IPv4}
		err = l.Ops.Etcd.CheckNotMember(ctx, l.ClusterRecord(t), heir)
		operationtest.WantError(t, "the address of an etcd member", err, "now the address of heir", "etcd remove")

		l.WaitSuccess(t, l.Start(t, verb.Destroy, deleted.Name, `{"yes": true, "lost": true}`).ID)
		l.must(l.Ops.BootID(ctx, successor))
		if !l.KubeNode(t, successor.Name).Ready {
			t.Error("the successor is not Ready")
		}
	})
}

// blockNextAddress makes the Kubernetes registry block the address that the next server gets.
func blockNextAddress(l *operationtest.Lab) {
	m := l.Sim.Cloud.OrderServer(operationtest.CloudToken, "spammer", nil)
	l.Sim.World.BlockAtRegistry(m.IPv4)
	time.Sleep(10 * l.WorldSecond())
	l.Sim.Cloud.DeleteServer(m)
	time.Sleep(5 * l.WorldSecond())
}

func startOrder(t *testing.T, l *operationtest.Lab, n client.NewServers) (operationID string) {
	t.Helper()
	n.Type, n.Locations = "cpx32", []string{"fsn1"}
	return (&shop{Lab: l, t: t}).buy(n).Operation.ID
}

func TestAPoolKeepsABlockedAddressUntilItHasAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &groupLab{Lab: operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1"), t: t, hasNodes: true}
		blockNextAddress(l.Lab)
		l.set(groupOf(1))
		l.pass(24 * time.Minute)
		l.wantLedger("1 -spammer")

		l.Wait(t, startOrder(t, l.Lab, client.NewServers{Workers: 1}), time.Minute)
		swap := client.WorkerGroupChange{Add: []string{"prod-worker-2"}}
		swap.Remove = []string{"prod-worker-1"}
		l.set(swap)
		l.pass(6 * time.Minute)
		l.wantLedger("-1 2 -spammer")
	})
}

func TestABlockedFirstControlPlaneCanBeReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newNetworkLab(t)
		l.must(l.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}))
		l.Manager.QuickSecrets = true
		blockNextAddress(l.Lab)
		startOrder(t, l.Lab, client.NewServers{NewCluster: &client.NewCluster{Name: "prod"}, ControlPlanes: 1, Workers: 1})
		time.Sleep(l.Ops.Paced(4 * time.Minute))

		id := startOrder(t, l.Lab, client.NewServers{ControlPlanes: 1})
		time.Sleep(l.Ops.Paced(20 * time.Second))
		endpoint := cluster.EndpointOptions{Endpoint: "https://" + l.Server(t, "prod-control-plane-2").IPv4 + ":6443"}
		move, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", endpoint)
		l.must(nil, err)
		l.WaitSuccess(t, move.ID)
		l.WaitSuccess(t, l.Start(t, verb.Destroy, "prod-control-plane-1", `{"yes": true}`).ID)
		op := l.Wait(t, id, 2*time.Minute)
		for _, name := range []string{"prod-control-plane-2", "prod-worker-1"} {
			if s := l.Server(t, name); s.State != fleet.Ready {
				l.LogOperation(t, op)
				t.Fatalf("%s is %s", name, s.State)
			}
		}
		if problem := l.Ops.EndpointProblem(t.Context(), l.ClusterRecord(t)); problem != "" {
			t.Error(problem)
		}
	})
}

package cloud_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/verb"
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
		if err == nil || l.Ops.ProbeTalos(ctx, deleted).Err == nil {
			t.Error("the deleted server answers")
		}

		l.WaitSuccess(t, l.Start(t, verb.Destroy, deleted.Name, `{"yes": true}`).ID)
		l.must(l.Ops.BootID(ctx, successor))
		if !l.KubeNode(t, successor.Name).Ready {
			t.Error("the successor is not Ready")
		}
	})
}

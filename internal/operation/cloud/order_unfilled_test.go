package cloud_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestAFailedOrderBuysNothingLaterAndANewRequestReplacesIt(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.holdFirstCreate() // the outcome of the first order stays unknown for a while
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut)
		first := s.buy(workersIn(2, "fsn1")).Operation
		s.WantFailure(t, first.ID, "sold out", "server create --cluster prod --role worker")
		s.Sim.Cloud.SetStock("cpx32", hetzner.InStock)
		s.pass(30 * time.Minute)
		s.wantOrders("prod-worker-1 wanted", "prod-worker-2 wanted")

		q := managetest.OK(s.Cloud.Quote(t.Context(), workersIn(1, "nbg1")))(t)
		if len(q.Replaces) != 2 || q.Servers[0].Name != "prod-worker-1" || !strings.Contains(q.Limits, "1 server, 4 shared vCPUs, 1 IPv4") {
			t.Errorf("quote: %+v", q)
		}
		s.WaitSuccess(t, s.buy(workersIn(1, "nbg1")).Operation.ID)
		s.Retry(t, first.ID)
		s.WaitSuccess(t, first.ID)
		s.wantOrders("prod-worker-1 dropped", "prod-worker-2 dropped", "prod-worker-1 joined nbg1")
	})
}

func TestAnOrderIsNotSentAfterADay(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.ClockOffset.Add(int64(s.Ops.Paced(25 * time.Hour))) // the store's clock dates the order
		s.WantFailure(t, s.buy(workersIn(1, "fsn1")).Operation.ID, "expired", "")
		s.pass(2 * time.Minute)
		s.wantOrders("prod-worker-1 dropped")
	})
}

func TestALimitLeavesNoClusterOfTwoControlPlanes(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 2})
		n := client.NewServers{NewCluster: &client.NewCluster{Name: "new"}, Name: "cp", ControlPlanes: 3, Type: "cpx32", Locations: []string{"fsn1"}}
		s.WantFailure(t, s.buy(n).Operation.ID, "console.hetzner.cloud/limits", "server destroy cp-2")
		s.pass(20 * time.Minute)
		s.wantOrders("cp-1 joined fsn1", "cp-2 created fsn1", "cp-3 wanted")

		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{})
		n.NewCluster, n.Cluster, n.ControlPlanes = nil, "new", 1
		s.WaitSuccess(t, s.buy(n).Operation.ID)
		s.wantOrders("cp-1 joined fsn1", "cp-2 joined fsn1", "cp-3 dropped", "cp-3 joined fsn1")
	})
}

func TestAPoolNeverOrdersItsFormerType(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		l := &groupLab{Lab: s.Lab, t: t}
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/servers", Body: hetzner.Dropped})
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut)
		l.set(groupOf(2))
		l.pass(2 * time.Minute)
		s.wantOrders("prod-worker-1 sent", "prod-worker-2 wanted")

		l.set(client.WorkerGroupChange{Type: "cpx22", Locations: []string{"hel1"}})
		s.Sim.Cloud.SetStock("cpx32", hetzner.InStock)
		l.settle("2 of 2")
		s.wantOrders("prod-worker-1 joined hel1", "prod-worker-2 dropped", "prod-worker-3 joined hel1")
	})
}

package controlplanes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestTheSecondControlPlaneWaitsForTheThird(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		l.wantRefusal(fleet.Invalid, "", `"count": "2"`)
		l.wantRefusal(fleet.Refused, "", `"count": "3"`, `"maxMonthly": "40"`)

		l.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 2, PrimaryIPs: 99, LoadBalancers: 9})
		op := l.wait(managetest.OK(l.change(`"count": "3"`))(t).ID, fleet.Failed)
		if got := l.ledger(); len(got) != 2 {
			t.Fatalf("the project has %q, want two servers", got)
		}
		l.wantMembers("1")

		l.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 9, PrimaryIPs: 99, LoadBalancers: 9})
		l.Retry(t, op.ID)
		l.wait(op.ID, fleet.Succeeded)
		l.wantLedger("1 cpx22 fsn1", "2 cpx22 nbg1", "3 cpx22 hel1")
		l.wantMembers("1", "2", "3")
		l.wantRefusal(fleet.Refused, "server destroy", `"count": "1"`)
	})
}

func TestASoldOutTypeIsReplacedByTheNextPlan(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		l.Sim.Cloud.SetStock("cx33", hetzner.SecretlySoldOut)
		stopped := l.wait(managetest.OK(l.change(`"type": "cx33"`))(t).ID, fleet.Failed)
		l.Sim.Cloud.SetStock("cx33", hetzner.InStock)

		l.changeAndWait(`"type": "cpx22"`)
		if err := l.Ops.Retry(t.Context(), "test", stopped.ID); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("the retry of the overtaken plan returned %v", err)
		}
		l.ClockOffset.Add(int64(time.Hour))
		managetest.Must(t, l.Cloud.KeepOrders(t.Context()))
		time.Sleep(time.Minute)
		l.wantLedger("1 cpx22 fsn1")
	})
}

func TestARollKeepsTheCountThroughCrashes(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, l *lab) {
		op := managetest.OK(l.changeAs(operationtest.CrashActor, `"type": "cpx32"`))(t)
		for deadline := time.Now().Add(time.Hour); !l.OperationState(t, op.ID).IsFinal() && time.Now().Before(deadline); {
			time.Sleep(10 * l.WorldSecond())
			servers, nodes := 0, 0
			for _, e := range l.Sim.Cloud.Ledger(operationtest.CloudToken) {
				if e.Exists() {
					servers++
				}
			}
			for _, n := range l.Sim.Nodes() {
				if n.Ready {
					nodes++
				}
			}
			if servers > 4 || nodes < 3 {
				t.Fatalf("%d servers and %d Ready nodes: %q", servers, nodes, l.ledger())
			}
		}
		l.wait(op.ID, fleet.Succeeded)
		l.wantLedger("-1 cpx22 fsn1", "-2 cpx22 nbg1", "-3 cpx22 hel1", "4 cpx32 fsn1", "5 cpx32 nbg1", "6 cpx32 hel1")
		l.wantMembers("4", "5", "6")
	})
}

func TestWithoutALoadBalancerTheEndpointMoves(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.applyAndWait("{kind: Cluster, name: prod, cloud: {controlPlanes: {type: cpx22, locations: [fsn1], count: 1}}}")
		op := l.wait(managetest.OK(l.change(`"type": "cpx32"`))(t).ID, fleet.Succeeded)
		if !strings.Contains(op.Outcome, l.ClusterRecord(t).Endpoint) {
			t.Errorf("the outcome lacks the new endpoint: %s", op.Outcome)
		}
		l.wantLedger("-1 cpx22 fsn1", "2 cpx32 fsn1")
		l.wantMembers("2")
		if got, want := l.ClusterRecord(t).Endpoint, fleet.EndpointAt(l.Machine(t, plane("2")).IPv4.String()); got != want {
			t.Errorf("the endpoint is %s, want %s", got, want)
		}

		l.changeAndWait(`"count": "3"`, `"createLoadBalancer": true`)
		l.wantMembers("2", "3", "4")
		if c := l.ClusterRecord(t); c.LoadBalancer != "prod-api" || c.Endpoint != c.Cloud.Balancer.Endpoint {
			t.Errorf("the endpoint is %s, and the load balancer %q", c.Endpoint, c.LoadBalancer)
		}
	})
}

func TestOnlyALostControlPlaneIsReplaced(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, l *lab) {
		lost := `"lost": "` + plane("2") + `"`
		l.wantRefusal(fleet.Refused, "server power", lost)
		l.Machine(t, plane("2")).CutPower()
		time.Sleep(120 * l.WorldSecond())
		l.wantRefusal(fleet.Refused, "--lost")
		l.changeAndWait(lost)
		l.wantMembers("1", "3", "4")

		l.deleteAtHetzner("1")
		l.changeAndWait()
		l.wantLedger("-1 cpx22 fsn1", "-2 cpx22 nbg1", "3 cpx22 hel1", "4 cpx22 nbg1", "5 cpx22 fsn1")
		l.wantMembers("3", "4", "5")

		l.deleteAtHetzner("3", "4")
		l.wantRefusal(fleet.Refused, "cluster recover")
	})
}

func TestNothingIsBoughtBeyondTheConfirmedPlan(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, l *lab) {
		options := []byte(`{"yes": true, "count": "5"}`)
		preview := managetest.OK(l.Ops.Preview(t.Context(), verb.ControlPlanes.Kind, "prod", options))(t)
		l.deleteAtHetzner("2")
		op := managetest.OK(l.Ops.StartPreviewed(t.Context(), "test", verb.ControlPlanes.Kind, "prod", options, nil, preview.Losses...))(t)
		l.wait(op.ID, fleet.Failed)
		l.wantLedger("1 cpx22 fsn1", "-2 cpx22 nbg1", "3 cpx22 hel1")
	})
}

func TestAChangeWaitsForItsApproval(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		clusterID := l.ClusterRecord(t).ID
		managetest.Must(t, l.Store.Edit(t.Context(), "test", nil, func(e *store.Edit) error {
			return e.RequireApproval(t.Context(), clusterID, true)
		}))
		r := files(clusterFile("cpx22", 3))
		r.GroupConsent = l.plan(clusterFile("cpx22", 3)).Consent
		id := managetest.OK(l.Files.Apply(t.Context(), "test", r))(t).Operations[0]
		l.wait(id, fleet.Asking)
		l.wantLedger("1 cpx22 fsn1")
	})
}

func TestTwoRequestsForOneSizeBuyItOnce(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		n := client.NewServers{Cluster: "prod", Type: "cpx22", Locations: []string{"fsn1"}, Workers: 1, Total: 2, InPool: true}
		n.Agreed = managetest.OK(l.Cloud.Quote(t.Context(), n))(t).Monthly
		results := make(chan error)
		for range 2 {
			go func() {
				_, err := l.Cloud.Create(t.Context(), "test", n)
				results <- err
			}()
		}
		if first, second := <-results, <-results; (first == nil) == (second == nil) {
			t.Errorf("the requests returned %v and %v, want one refusal", first, second)
		}
		time.Sleep(time.Minute)
		l.wantLedger("1 cpx22 fsn1", "prod-worker-1 cpx22 fsn1")
		pools := managetest.OK(l.Store.WorkerGroups(t.Context(), ""))(t)
		if len(pools) != 1 || pools[0].Count != 1 {
			t.Errorf("got the pools %+v, want one with one member", pools)
		}
	})
}

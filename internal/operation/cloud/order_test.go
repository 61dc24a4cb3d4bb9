package cloud_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAnEmptyProjectBecomesACluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.InstallSteps = nil
		s.StartEngine(t, workflow.Options{})
		ordered := s.buy(client.NewServers{
			NewCluster: &client.NewCluster{Name: "prod", Firewall: true}, ControlPlanes: 3, ControlPlaneType: "cpx22", Workers: 1, Type: "cax21", Locations: []string{"fsn1"},
		})
		s.WaitSuccess(t, ordered.Operation.ID)
		s.wantOrders("prod-control-plane-1 joined fsn1", "prod-control-plane-2 joined fsn1", "prod-control-plane-3 joined fsn1", "prod-worker-1 joined fsn1")
		s.WantMembers(t, "prod-control-plane-1", "prod-control-plane-2", "prod-control-plane-3")

		if got, want := s.ClusterRecord(t).Endpoint, "https://"+s.Server(t, "prod-control-plane-1").IPv4+":6443"; got != want {
			t.Errorf("the endpoint is %s, want %s", got, want)
		}
		if worker := s.Server(t, "prod-worker-1"); worker.State != fleet.Ready || worker.Architecture != fleet.ARM64 {
			t.Errorf("the worker is %s, on %s", worker.State, worker.Architecture)
		}
		if all, err := s.Store.Operations(t.Context(), store.OperationFilter{Kind: verb.Bootstrap.Kind}); len(all) != 1 {
			t.Errorf("%d bootstraps, %v", len(all), err)
		}
		for route, count := range s.Sim.Cloud.CallCounts(operationtest.CloudToken) {
			if strings.HasSuffix(route, "/reset") || strings.HasSuffix(route, "/reboot") {
				t.Errorf("servers that were off got %s: %v", route, count)
			}
		}
	})
}

func TestTheSumIsThatOfTheAPIAndHetznersClientReadsTheServers(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetPrice("cpx32", 4012, "nbg1")
		ordered := s.buy(client.NewServers{Type: "cpx32", ControlPlanes: 11, Workers: 2, Locations: []string{"fsn1", "nbg1"}})
		s.WaitSuccess(t, ordered.Operation.ID)
		s.checkLedger()

		servers, err := s.api.Server.All(t.Context())
		s.check(err)
		prices, _, err := s.api.Pricing.Get(t.Context())
		s.check(err)
		sum, places := 0.0, map[string]int{}
		add := func(text string) {
			amount, err := strconv.ParseFloat(text, 64)
			s.check(err)
			sum += amount
		}
		for _, server := range servers {
			ofType := server.ServerType.Pricings
			add(ofType[slices.IndexFunc(ofType, func(p hcloud.ServerTypeLocationPricing) bool { return p.Location.Name == server.Location.Name })].Monthly.Net)
			ofAddress := prices.PrimaryIPs[slices.IndexFunc(prices.PrimaryIPs, func(p hcloud.PrimaryIPPricing) bool { return p.Type == "ipv4" })].Pricings
			add(ofAddress[slices.IndexFunc(ofAddress, func(p hcloud.PrimaryIPTypePricing) bool { return p.Location == server.Location.Name })].Monthly.Net)
			if places[server.Location.Name]++; server.PlacementGroup != nil {
				places[server.PlacementGroup.Name]++
			}
			if server.Status != hcloud.ServerStatusOff || server.Labels[provider.ManagerLabel] == "" || server.PublicNet.IPv6.Network == nil {
				t.Errorf("%s is %s, with labels %v and %v", server.Name, server.Status, server.Labels, server.PublicNet.IPv6.Network)
			}
		}

		if want := fmt.Sprintf("%.2f", math.Round(sum*100)/100); ordered.Monthly.Net != want || ordered.Monthly.Currency != prices.Currency {
			t.Errorf("it has named %s, but the servers cost %s %s", ordered.Monthly, want, prices.Currency)
		}
		if got := fmt.Sprint(places); got != "map[fsn1:7 nbg1:6 prod-control-planes:10 prod-control-planes-2:1]" {
			t.Errorf("the servers are in %s", got)
		}
	})
}

func TestABadRequestOrdersNothing(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		for _, c := range []struct {
			change     func(*client.NewServers)
			text, hint string
		}{
			{func(n *client.NewServers) { n.Agreed = client.Price{} }, "107.97 EUR net (128.48 gross) per month", "quote"},
			{func(n *client.NewServers) { n.Agreed.Net = "107.96" }, "confirms 107.96 EUR", "nothing was ordered"},
			{func(n *client.NewServers) { n.Agreed.Currency = "USD" }, "confirms 107.97 USD", ""},
			{func(n *client.NewServers) { n.Type = "cpx33" }, `unknown Hetzner server type "cpx33"`, "cpx32"},
			{func(n *client.NewServers) { n.Locations = []string{"fsn"} }, `not sold in "fsn"`, "did you mean fsn1?"},
			{func(n *client.NewServers) { n.Locations = nil }, "no location", "sold in fsn1"},
			{func(n *client.NewServers) { n.Workers = 101 }, "1 to 100 servers", ""},
			{func(n *client.NewServers) { n.ControlPlanes = -1 }, "1 to 100 servers", ""},
			{func(n *client.NewServers) { n.Name = "Web_" }, "not a DNS label", ""},
			{func(n *client.NewServers) { n.NewCluster = &client.NewCluster{Name: "new"} }, "needs a control plane", ""},
			{func(n *client.NewServers) { n.NewCluster = &client.NewCluster{Name: "new", Endpoint: "x"} }, `endpoint "x"`, ""},
		} {
			n := workersIn(3, "fsn1")
			n.Agreed = client.Price{Net: "107.97", Currency: "EUR"}
			c.change(&n)
			_, err := s.Cloud.Create(t.Context(), "test", n)
			operationtest.WantError(t, c.text, err, c.text, c.hint)
		}
		s.wantOrders()
	})
}

func TestALostAnswerMakesOneServer(t *testing.T) {
	for _, lag := range []time.Duration{0, 20 * time.Second, 5 * time.Minute} {
		t.Run(fmt.Sprint("lists lag by ", lag), func(t *testing.T) {
			inShop(t, func(t *testing.T, s *shop) {
				s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.ListLag = lag })
				s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/servers", Body: hetzner.Dropped})
				s.buy(workersIn(1, "fsn1"))
				s.pass(20 * time.Minute)
				s.wantOrders("prod-worker-1 joined fsn1")
			})
		})
	}
}

func TestAServerThatArrivesAfterItsRepeatWasRefusedIsFound(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		held := s.holdFirstCreate()
		s.Sim.Cloud.SetStock("cpx32", hetzner.SecretlySoldOut)
		s.WantFailure(t, s.buy(workersIn(1, "fsn1")).Operation.ID, "sold out in fsn1", "")
		s.wantOrders("prod-worker-1 sent")
		_, err := s.Cloud.DropOrder(t.Context(), "test", "prod-worker-1")
		operationtest.WantError(t, "drop", err, "may exist", "")

		s.Sim.Cloud.SetStock("cpx32", hetzner.InStock)
		_, err = (<-held)()
		s.check(err)
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut)
		s.pass(16 * time.Minute)
		s.wantOrders("prod-worker-1 joined fsn1")
	})
}

func TestACancelOrdersNothingMoreAndLosesNothing(t *testing.T) {
	for arrives, want := range map[bool]string{true: "prod-worker-1 created fsn1", false: "prod-worker-1 dropped"} {
		t.Run(want, func(t *testing.T) {
			inShop(t, func(t *testing.T, s *shop) {
				late := make(chan func() (provider.Server, error), 2)
				s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
					late <- send
					time.Sleep(2 * time.Second)
					return provider.Server{}, context.Canceled
				})
				op := s.buy(workersIn(2, "fsn1")).Operation
				arrive := <-late
				s.check(s.Ops.Cancel(t.Context(), "test", op.ID))
				s.Wait(t, op.ID, time.Minute)
				s.wantOrders("prod-worker-1 sent", "prod-worker-2 dropped")

				s.WrapDriver = nil
				if s.pass(2 * time.Minute); arrives {
					_, err := arrive()
					s.check(err)
				}
				s.pass(30 * time.Minute)
				s.wantOrders(want, "prod-worker-2 dropped")
				if arrives {
					s.Retry(t, op.ID)
					s.WaitSuccess(t, op.ID)
					s.wantOrders("prod-worker-1 joined fsn1", "prod-worker-2 dropped")
				}
			})
		})
	}
}

func TestTheNextLocationIsTriedUnlessItCostsMore(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut, "fsn1")
		s.Sim.Cloud.SetStock("cpx32", hetzner.NotSold, "nbg1")
		s.WaitSuccess(t, s.buy(workersIn(1, "fsn1", "nbg1", "hel1")).Operation.ID)

		s.Sim.Cloud.SetPrice("cpx32", 3550, "hel1")
		s.WantFailure(t, s.buy(workersIn(1, "fsn1", "hel1")).Operation.ID, "sold out in fsn1, cpx32 costs 36.00 EUR net in hel1, more than the confirmed 35.99", "until you choose")
		s.pass(time.Hour)
		if tries := len(s.orders()[1].Refusals); tries != 1 {
			t.Errorf("%d tries in the first hour", tries)
		}

		s.ClockOffset.Add(int64(s.Ops.Paced(24 * time.Hour)))
		s.pass(4 * time.Minute)
		s.wantOrders("prod-worker-1 joined hel1", "prod-worker-2 dropped")
	})
}

func TestALocationThatIsSoldOutIsAskedOnceForAllOrders(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetStock("cpx32", hetzner.SoldOut, "fsn1")
		s.WantFailure(t, s.buy(workersIn(3, "fsn1")).Operation.ID, "prod-worker-1, prod-worker-2, prod-worker-3: cpx32 is sold out in fsn1", "until you choose")
		if all := s.orders(); len(all[1].Refusals)+len(all[2].Refusals) > 0 {
			t.Errorf("Hetzner was asked again: %+v", all)
		}
	})
}

func TestAStrangersServerWithTheNameIsLeftAlone(t *testing.T) {
	for whose, labels := range map[string]map[string]string{"a person's": nil, "another manager's": {provider.OrderLabel: "other", provider.ManagerLabel: "other"}} {
		t.Run(whose, func(t *testing.T) {
			inShop(t, func(t *testing.T, s *shop) {
				s.Sim.Cloud.OrderServer(operationtest.CloudToken, "prod-worker-1", labels)
				op := s.WaitSuccess(t, s.buy(workersIn(2, "fsn1")).Operation.ID)
				s.WantLog(t, op, "the name prod-worker-1 is taken by server")
				s.wantOrders("prod-worker-3 joined fsn1", "prod-worker-2 joined fsn1")
			})
		})
	}
}

func TestAnOrderWhoseServerMayExistKeepsItsName(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.OrderServer(operationtest.CloudToken, "prod-worker-1", map[string]string{provider.OrderLabel: "other"})
		s.holdFirstCreate()
		s.buy(workersIn(1, "fsn1"))
		s.pass(8 * time.Minute)
		s.wantOrders("prod-worker-1 sent")
		s.pass(12 * time.Minute)
		s.wantOrders("prod-worker-2 joined fsn1")
	})
}

func TestALimitIsMetOnce(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		var calls atomic.Int64
		s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
			calls.Add(1)
			return send()
		})
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 3})
		s.WantFailure(t, s.buy(workersIn(5, "fsn1", "nbg1")).Operation.ID, "3 of 5 servers have joined. prod-worker-4, prod-worker-5: the project's limit is reached", "operation retry")
		if s.pass(70 * time.Minute); calls.Load() != 4 {
			t.Errorf("%d calls, want three servers and one refusal", calls.Load())
		}

		_, err := s.Cloud.DropOrder(t.Context(), "test", "prod-worker-5")
		s.check(err)
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{})
		s.Retry(t, s.operations()[0].ID)
		s.pass(10 * time.Minute)
		s.wantOrders("prod-worker-1 joined fsn1", "prod-worker-2 joined nbg1", "prod-worker-3 joined fsn1", "prod-worker-4 joined nbg1", "prod-worker-5 dropped")
	})
}

func TestAFailedCreationStopsOnlyItsOrderAndIsNotForgotten(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.CreationFails = 1 })
		op := s.buy(workersIn(2, "fsn1")).Operation
		s.WantFailure(t, op.ID, "1 of 2 servers have joined. prod-worker-1: hcloud: creating server", "billed")
		s.pass(30 * time.Minute)
		s.wantOrders("prod-worker-1 created fsn1", "prod-worker-2 joined fsn1")
		s.Retry(t, op.ID)
		s.WaitSuccess(t, op.ID)
		s.wantOrders("prod-worker-1 joined fsn1", "prod-worker-2 joined fsn1")

		for _, order := range s.orders() {
			_, err := s.Manager.Assign(t.Context(), "test", order.Name, client.AssignmentChange{Cluster: new("")})
			s.check(err)
		}
		_, err := s.Manager.Assign(t.Context(), "test", "cp", client.AssignmentChange{Cluster: new("")})
		s.check(err)
		operationtest.WantError(t, "cluster", s.Manager.DeleteCluster(t.Context(), "test", "prod"), "prod-worker-1", "order cancel")
		operationtest.WantError(t, "account", s.Store.Edit(t.Context(), "remove", nil, func(e *store.Edit) error {
			return e.RemoveAccount(t.Context(), s.orders()[0].AccountID)
		}), "account cloud has Cloud server orders", "order cancel")
		for _, order := range s.orders() {
			_, err := s.Cloud.DropOrder(t.Context(), "test", order.Name)
			s.check(err)
		}
		s.check(s.Manager.DeleteCluster(t.Context(), "test", "prod"))
	})
}

func TestASlowServerIsWaitedForAndNotMissedByASync(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.CreationTime, f.ListLag = 20*time.Minute, 5*time.Minute })
		op := s.buy(workersIn(1, "fsn1")).Operation
		s.pass(2 * time.Minute)
		s.check(s.Reconciler.SyncAll(t.Context()))
		if server := s.Server(t, "prod-worker-1"); !server.MissingAt.IsZero() {
			t.Error("it is missing")
		}

		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.CreationTime = 0 })
		if second := s.buy(workersIn(1, "fsn1")).Operation; second.ID != op.ID {
			t.Error("a second operation was started")
		}
		s.pass(2 * time.Minute)
		s.wantOrders("prod-worker-1 created fsn1", "prod-worker-2 joined fsn1")
		s.WaitSuccess(t, op.ID)
		s.wantOrders("prod-worker-1 joined fsn1", "prod-worker-2 joined fsn1")
	})
}

func TestNoWorkerIsBoughtBeforeANewClusterHasAControlPlane(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetStock("cpx22", hetzner.SoldOut)
		op := s.buy(client.NewServers{NewCluster: &client.NewCluster{Name: "new"}, ControlPlanes: 1, ControlPlaneType: "cpx22", Workers: 1, Type: "cpx32", Locations: []string{"fsn1"}}).Operation
		s.WantFailure(t, op.ID, "new-worker-1: cannot order workers: cluster new has no control plane", "talos-manager down new")
		s.wantOrders("new-control-plane-1 wanted", "new-worker-1 wanted")
		worker, err := s.Manager.Assign(t.Context(), "test", "cp", client.AssignmentChange{Cluster: new("new"), Role: new(client.Worker)})
		s.check(err)
		_, err = s.Ops.Renderer.MachineConfig(t.Context(), worker)
		operationtest.WantError(t, "its config", err, "has no endpoint yet", "")

		s.Sim.Cloud.SetStock("cpx22", hetzner.InStock)
		s.Retry(t, op.ID)
		s.WaitSuccess(t, op.ID)
		s.wantOrders("new-control-plane-1 joined fsn1", "new-worker-1 joined fsn1")
	})
}

func TestFiftyServersTakeLittleLongerThanOne(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
			time.Sleep(s.Ops.Paced(2 * time.Second))
			return send()
		})
		measure := func(count int) time.Duration {
			op := s.WaitSuccess(t, s.buy(workersIn(count, "fsn1")).Operation.ID)
			return time.Duration(float64(op.FinishedAt.Sub(op.CreatedAt)) * s.Speed)
		}
		if one, fifty := measure(1), measure(50); fifty > one+30*time.Second {
			t.Errorf("one takes %s, and fifty take %s", one, fifty)
		}
		s.checkLedger()
	})
}

func TestTwoRequestsAtOnceShareNoName(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		done := make(chan bool)
		for range 2 {
			go func() {
				defer func() { done <- true }()
				s.buy(workersIn(1, "fsn1"))
			}()
		}
		<-done
		<-done
		s.pass(4 * time.Minute)
		s.wantOrders("prod-worker-1 joined fsn1", "prod-worker-2 joined fsn1")
	})
}

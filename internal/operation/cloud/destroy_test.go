package cloud_test

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const down = `{"yes": true, "deleteRecord": true}`

func (s *shop) destroy(options string) fleet.Operation {
	s.t.Helper()
	return s.WaitSuccess(s.t, s.Start(s.t, verb.DestroyCluster, "prod", options).ID)
}

func (s *shop) wantServersLeft(n int) {
	s.t.Helper()
	servers, err := s.api.Server.All(s.t.Context())
	s.check(err)
	open := slices.DeleteFunc(s.orders(), func(o fleet.Order) bool { return !o.State.IsOpen() })
	if len(servers) != n || len(open) != n {
		s.t.Errorf("%d servers and %d open orders are left, want %d", len(servers), len(open), n)
	}
}

func controlPlanes(n int) client.NewServers {
	return client.NewServers{Type: "cpx32", ControlPlanes: n, Locations: []string{"fsn1"}}
}

func TestDestroyDropsUnfilledOrders(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetStock("cpx32", hetzner.SecretlySoldOut)
		order := s.buy(controlPlanes(1)).Operation
		s.WantFailure(t, order.ID, "sold out", "")
		s.WantLog(t, s.destroy(`{"yes": true}`), "unfilled orders are cancelled: prod-control-plane-1")

		s.Sim.Cloud.SetStock("cpx32", hetzner.InStock)
		s.pass(30 * time.Minute)
		s.wantServersLeft(0)
		operationtest.WantError(t, "retry", s.Ops.Retry(t.Context(), "test", order.ID), "was destroyed", "")
		if causes, err := manage.LoadCauses(t.Context(), s.Store, ""); len(causes) > 0 || err != nil {
			t.Errorf("status still reports %+v, %v", causes, err)
		}
	})
}

func TestDestroyDeletesTheUnassignedServerOfALostResponse(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.ListLag = 5 * time.Minute })
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/servers", Body: hetzner.Dropped})
		s.WaitForReason(t, s.buy(controlPlanes(1)).Operation.ID, "Hetzner to create")

		op := s.Start(t, verb.DestroyCluster, "prod", down)
		s.WaitForReason(t, op.ID, "whether it has created")
		more := controlPlanes(1)
		more.Agreed = client.Price{Net: "99", Currency: "EUR"}
		_, err := s.Cloud.Create(t.Context(), "test", more)
		operationtest.WantError(t, "an order", err, "is being destroyed", "")

		s.WaitSuccess(t, op.ID)
		s.pass(10 * time.Minute)
		s.wantServersLeft(0)
	})
}

func TestDestroyListsWhatIsStillBilled(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		ctx := t.Context()
		s.WaitSuccess(t, s.buy(controlPlanes(3)).Operation.ID)
		for _, name := range []string{"prod-control-plane-2", "prod-control-plane-3"} {
			s.check(manage.ReleaseServer(ctx, s.Manager.Layers, "test", s.ServerID(t, name), time.Time{}))
		}
		neverJoined := s.orders()[2]
		neverJoined.State, neverJoined.Problem = fleet.OrderCreated, "it cannot be assigned"
		s.check(s.Store.UpdateOrder(ctx, fleet.OrderJoined, neverJoined))

		member, other := s.Machine(t, "prod-control-plane-1"), s.Sim.AddCloud(operationtest.CloudToken, "other")
		s.Sim.Cloud.AddVolume(member, "data", 100)
		s.Sim.Cloud.AddVolume(other, "in-use", 100)
		for name, target := range map[string]int64{"ingress": member.Number, "in-use": other.Number} {
			id, _ := s.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, name, 0, 80)
			_, _, err := s.api.LoadBalancer.AddServerTarget(ctx, &hcloud.LoadBalancer{ID: id},
				hcloud.LoadBalancerAddServerTargetOpts{Server: &hcloud.Server{ID: target}})
			s.check(err)
		}
		s.pass(time.Minute)

		s.WantLog(t, s.destroy(down), "cost 49.20 EUR net", "load balancer ingress (lb11) at 7.49 EUR", "server prod-control-plane-2 (cpx32) at 35.99 EUR")
		left, err := s.Orphans.List(ctx, client.LeftoverFilter{})
		s.check(err)
		var got []string
		for _, item := range left.Items {
			got = append(got, item.Name+" "+item.Net)
		}
		if want := []string{"prod-control-plane-2 35.99", "data 5.72", "ingress 7.49"}; !slices.Equal(got, want) {
			t.Errorf("orphaned: %q, want %q", got, want)
		}
	})
}

func TestADestroyedClusterIsNewAndKeepsItsLastBackup(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		ctx, old := t.Context(), s.ClusterRecord(t)
		markRunning := func(at time.Time) {
			s.check(s.Store.PatchCluster(ctx, s.ClusterRecord(t), old))
			s.check(s.Store.MarkBootstrapped(ctx, old.ID, at))
			var health fleet.ClusterHealth
			health.API = health.API.WithResult("no answer", at)
			s.check(s.Store.SetClusterHealth(ctx, old.ID, health))
		}
		wantNew := func(want bool) {
			t.Helper()
			c := s.ClusterRecord(t)
			isNew := c.BootstrappedAt.IsZero() && c.Endpoint == fleet.PendingEndpoint && !c.Health.API.Known()
			if isNew != want || !bytes.Equal(c.Secrets, old.Secrets) {
				t.Fatalf("bootstrapped at %v, endpoint %s, health %+v", c.BootstrappedAt, c.Endpoint, c.Health)
			}
		}
		backUp := func(id string) {
			s.check(s.Store.AddBackup(ctx, fleet.Backup{ID: id, ClusterID: old.ID, At: s.Now(), Destination: "/backups"}))
		}

		markRunning(old.CreatedAt)
		backUp("1")
		backUp("2")
		s.WantLog(t, s.destroy(`{"yes": true}`), "backup files stay in /backups")
		wantNew(true)
		backUp("3")
		backups, err := s.Store.Backups(ctx, old.ID)
		s.check(err)
		if expired := (fleet.BackupPlan{Keep: 1}).BackupsToDelete(backups, nil, s.Now()); len(expired) != 1 || expired[0].ID != "1" {
			t.Errorf("retention deletes %+v", expired)
		}

		markRunning(old.CreatedAt) // as an earlier release leaves a destroyed cluster
		s.check(s.Reconciler.CheckClusters(ctx))
		wantNew(true)

		markRunning(s.Now().Add(time.Second)) // a new cluster whose running nodes were unassigned
		s.check(s.Reconciler.CheckClusters(ctx))
		wantNew(false)
	})
}

func TestAClusterWithABalancerAndAPoolUnderRepairIsCreatedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newNetworkLab(t), t.Context()
		pool := &groupLab{Lab: l.Lab, t: t, hasNodes: true}
		l.must(l.Manager.AddAccount(ctx, "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}))
		l.create(client.NewServers{NewCluster: &client.NewCluster{Name: "prod", LoadBalancer: "api", Firewall: true}, ControlPlanes: 1})
		pool.set(groupOf(1))
		pool.passUntil("the worker", func() bool {
			s, _ := l.Store.Server(ctx, "prod-worker-1")
			return s.State == fleet.Ready
		})
		pool.hang("prod-worker-1", true)
		pool.passUntil("auto-repair", func() bool { return len(pool.operationsOf(verb.ReplaceWorker.Kind)) > 0 })

		op := l.WaitSuccess(t, l.Start(t, verb.DestroyCluster, "prod", `{"yes": true}`).ID)
		l.WantLog(t, op, "load balancer api (lb11) remains")
		if firewalls, err := l.api.Firewall.All(ctx); len(firewalls) > 0 || err != nil {
			t.Errorf("firewalls: %+v, %v", firewalls, err)
		}

		l.create(client.NewServers{ControlPlanes: 1})
		pool.pass(10 * time.Minute)
		pool.wantLedger("-1 -prod-control-plane-1")
		l.WantMembers(t, "prod-control-plane-2")
		l.wantTargets("prod-control-plane-2")
		if endpoint := l.ClusterRecord(t).Endpoint; endpoint != l.endpoint {
			t.Errorf("the endpoint is %s", endpoint)
		}
	})
}

func TestAFailedOrderEndsWithItsLastInstall(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		install := s.InstallSteps[0].Do
		s.InstallSteps[0].Do = func(context.Context, *workflow.Run) error { return fleet.Errorf(fleet.Refused, "no disk") }
		s.WantFailure(t, s.buy(controlPlanes(1)).Operation.ID, "0 of 1", "")
		s.InstallSteps[0].Do = install
		s.Retry(t, s.orders()[0].InstallID)
		s.pass(6 * time.Minute)
		if causes, err := manage.LoadCauses(t.Context(), s.Store, ""); len(causes) > 0 || err != nil {
			t.Errorf("status still reports %+v, %v", causes, err)
		}
	})
}

func TestDestroyNamesServersAndBackupsThatTheRecordsLack(t *testing.T) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		ctx := t.Context()
		s.WaitSuccess(t, s.buy(controlPlanes(1)).Operation.ID)
		labels := map[string]string{provider.ManagerLabel: managetest.OK(s.Store.ManagerID(ctx))(t), provider.OrderLabel: "lost"}
		s.Sim.Cloud.OrderServer(operationtest.CloudToken, "prod-web-3", labels)
		s.check(s.Store.SetBackupPlan(ctx, fleet.BackupPlan{ClusterID: s.ClusterRecord(t).ID, Destination: "/backups"}))

		s.WantLog(t, s.destroy(down), "server prod-web-3 (cx23) at 5.99 EUR", "backup files stay in /backups")
	})
}

package cloud_test

import (
	"context"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestARunningClusterGetsOneLoadBalancer(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		n := productionServers("prod")
		n.CreateLoadBalancer, n.NewCluster.Firewall = false, true
		s.WaitSuccess(t, s.buy(n).Operation.ID)
		s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: "/load_balancers", Status: 504, Applied: true})

		op := s.StartAs(t, operationtest.CrashActor, verb.LoadBalance, "prod", `{"yes": true, "maxMonthly": "7.49"}`)
		s.WantLog(t, s.WaitSuccessAfterCrashes(t, op.ID), "(lb11 in fsn1) costs 7.49 EUR net")
		c := s.ClusterRecord(t)
		if problem := s.Ops.EndpointProblem(t.Context(), c); problem != "" || c.Endpoint != c.Cloud.Balancer.Endpoint {
			t.Errorf("endpoint %s: %s", c.Endpoint, problem)
		}

		s.WantLog(t, s.WaitSuccess(t, s.Start(t, verb.LoadBalance, "prod", `{"yes": true}`).ID), "nothing is ordered")
		s.wantResources("prod", "prod-api")
		s.destroy(downWithBalancers)
		s.wantResources()
	})
}

func TestALoadBalancerIsRefusedBeforeItIsBought(t *testing.T) {
	inBareShop(t, true, func(t *testing.T, s *shop) {
		ctx, n := t.Context(), controlPlanes(1)
		n.NewCluster = &client.NewCluster{Name: "prod", TalosVersion: "v1.13.9"}
		s.WaitSuccess(t, s.buy(n).Operation.ID)
		c := s.ClusterRecord(t)
		wantRefusal := func(ctx context.Context, v verb.Verb, options, text, hint string) {
			t.Helper()
			_, err := s.Ops.Start(ctx, "test", v.Kind, "prod", []byte(options))
			operationtest.WantError(t, options, err, text, hint)
		}
		wantRefusal(ctx, verb.LoadBalance, `{}`, "token issuer", "--create-load-balancer --invalidate-tokens")
		wantRefusal(ctx, verb.LoadBalance, `{"invalidateTokens": true, "maxMonthly": "7.48"}`, "exceeds --max-monthly", "")
		wantRefusal(ctx, verb.LoadBalance, `{"maxMonthly": "ten"}`, "not an amount", "")

		role := rights.Set{{Level: rights.Level{Role: rights.Administrator}, ClusterID: c.ID}}
		clusterAdmin := rights.WithCaller(ctx, &rights.Caller{Rights: role})
		wantRefusal(clusterAdmin, verb.LoadBalance, `{"invalidateTokens": true}`, "administrator", "")
		wantRefusal(clusterAdmin, verb.DestroyCluster, `{"deleteVolumes": true}`, "administrator", "")
		s.check(s.Ops.CheckMayStart(clusterAdmin, verb.DestroyCluster.Kind, c.ID, verb.DestroyClusterOptions{DeleteLoadBalancers: true}))

		restricted := fleet.FirewallSettings{On: true, Kubernetes: []string{"192.0.2.0/24"}}
		s.check(s.Store.Edit(ctx, "test", nil, func(e *store.Edit) error { return e.SetFirewallSettings(ctx, c.ID, restricted) }))
		wantRefusal(ctx, verb.LoadBalance, `{"invalidateTokens": true}`, "restricts the Kubernetes API", "everywhere")
		s.wantResources()
	})
}

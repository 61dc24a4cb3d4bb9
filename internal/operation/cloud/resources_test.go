package cloud_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func productionServers(cluster string) client.NewServers {
	n := controlPlanes(1)
	n.NewCluster, n.CreateNetwork, n.CreateLoadBalancer = &client.NewCluster{Name: cluster}, true, true
	return n
}

// inBareShop runs a test in a shop without clusters. Operations of CrashActor crash after each step.
func inBareShop(t *testing.T, realInstalls bool, test func(*testing.T, *shop)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		if realInstalls {
			s.InstallSteps = nil
		}
		s.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps()})
		test(t, s)
	})
}

// wantResources checks the names of the project's networks, load balancers and volumes.
func (s *shop) wantResources(want ...string) {
	s.t.Helper()
	var got []string
	for _, n := range s.Sim.Cloud.Networks(operationtest.CloudToken) {
		got = append(got, n.Name)
	}
	for _, b := range s.Sim.Cloud.LoadBalancers(operationtest.CloudToken) {
		got = append(got, b.Name)
	}
	for _, v := range s.Sim.Cloud.Volumes(operationtest.CloudToken) {
		got = append(got, v.Name)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the project has %q, want %q", got, want)
	}
}

func TestQuoteIncludesTheNetworkAndTheLoadBalancer(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		n := productionServers("prod")
		n.ControlPlanes = 3
		q, err := s.Cloud.Quote(t.Context(), n)
		s.check(err)
		if q.Monthly.Net != "115.46" || len(q.Resources) != 2 || q.Resources[1].Details != "lb11 in fsn1" {
			t.Errorf("the quote has %+v for %v", q.Resources, q.Monthly)
		}
		if !slices.Contains(q.Notes, fleet.BalancerNote) || slices.Contains(q.Notes, fleet.SingleEndpointWarning("prod")) {
			t.Errorf("notes: %q", q.Notes)
		}

		s.Sim.Cloud.AddNetwork(operationtest.CloudToken, "lan", "eu-central")
		s.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, "web-api", 0, 443)
		overlap := &client.ClusterSetup{Patches: []client.Patch{{
			Name: "pods", Text: "apiVersion: v1alpha1\nkind: KubeNetworkConfig\npodSubnets: [10.0.128.0/17]\n",
		}}}
		for want, change := range map[string]func(*client.NewServers){
			"confirms 35.99":              func(n *client.NewServers) { n.Agreed.Net = "35.99" },
			"has a network lan":           func(n *client.NewServers) { n.NewCluster.Name = "lan" },
			"has a load balancer web-api": func(n *client.NewServers) { n.NewCluster.Name = "web" },
			"ash is in us-east":           func(n *client.NewServers) { n.Type, n.Locations = "ccx13", []string{"fsn1", "ash"} },
			"does not contain":            func(n *client.NewServers) { n.NewCluster.PrivateNetwork = "10.9.0.0/24" },
			"would not use":               func(n *client.NewServers) { n.NewCluster.Endpoint = "https://192.0.2.1:6443" },
			"overlaps the private":        func(n *client.NewServers) { n.NewCluster.Setup = overlap },
		} {
			n := productionServers("prod")
			n.Agreed = q.Monthly
			change(&n)
			_, err := s.Cloud.Create(t.Context(), "test", n)
			operationtest.WantError(t, "the order", err, want, "")
		}
		s.wantResources("lan", "web-api")
		s.wantServersLeft(0)
	})
}

func TestLostResponsesCreateEachResourceOnce(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		for _, path := range []string{"/networks", "/load_balancers"} {
			s.Sim.Cloud.Inject(hetzner.Fault{Method: "POST", Path: path, Status: 504, Applied: true})
		}
		n := productionServers("prod")
		n.Agreed = client.Price{Net: "99", Currency: "EUR"}
		ordered, err := s.Cloud.Create(t.Context(), operationtest.CrashActor, n)
		s.check(err)
		s.WaitSuccessAfterCrashes(t, ordered.Operation.ID)

		s.wantResources("prod", "prod-api")
		b, c := s.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0], s.ClusterRecord(t)
		if c.Endpoint != fleet.EndpointAt(b.PublicNet.IPv4.IP) || len(b.PrivateNet) != 1 {
			t.Errorf("endpoint %s, load balancer %+v", c.Endpoint, b)
		}
		if s.Server(t, "prod-control-plane-1").Assignment.PrivateIP == "" {
			t.Error("the server is outside the network")
		}
	})
}

func TestNoServerIsBoughtWithoutItsLoadBalancer(t *testing.T) {
	inBareShop(t, false, func(t *testing.T, s *shop) {
		s.Sim.Cloud.AddLoadBalancer(operationtest.CloudToken, "web", 0, 443)
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{LoadBalancers: 1})
		s.WantFailure(t, s.buy(productionServers("prod")).Operation.ID, "load balancer limit", "")
		s.wantOrders("prod-control-plane-1 wanted")

		if q, err := s.Cloud.Quote(t.Context(), controlPlanes(1)); err != nil || q.Monthly.Net != "43.48" {
			t.Errorf("the next quote lacks the load balancer: %+v, %v", q, err)
		}
		_, err := s.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{LoadBalancer: new("")})
		s.check(err)
		s.WaitSuccess(t, s.buy(controlPlanes(1)).Operation.ID)
		s.wantResources("prod", "web")
	})
}

package cloud_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
)

func TestARefusedSetupStoresAndOrdersNothing(t *testing.T) {
	withPatch := func(role, text string) client.ClusterSetup {
		return client.ClusterSetup{Patches: []client.Patch{{Name: "p", Role: role, Text: text}}}
	}
	inShop(t, func(t *testing.T, s *shop) {
		refuses := func(setup client.ClusterSetup, want string) {
			t.Helper()
			_, err := s.Cloud.Create(t.Context(), "test", client.NewServers{
				NewCluster:    &client.NewCluster{Name: "shop", Setup: &setup},
				ControlPlanes: 1, Type: "cx23", Locations: []string{"fsn1"}, Agreed: client.Price{Net: "99", Currency: "EUR"},
			})
			operationtest.WantError(t, want, err, want, "")
			if _, err := s.Store.Cluster(t.Context(), "shop"); fleet.KindOf(err) != fleet.NotFound {
				t.Fatalf("%s: the cluster was stored: %v", want, err)
			}
		}
		refuses(withPatch("", needs60GB), "EPHEMERAL cannot be created")
		refuses(withPatch(client.Worker, "machine: {sysctl: {}}"), "sysctl")
		refuses(client.ClusterSetup{Addons: []string{client.AddonCilium}}, "is a CNI")
		refuses(client.ClusterSetup{Addons: []string{client.AddonCSI}}, "needs your consent")
		s.Sim.Charts.SetFault(chartrepo.WrongDigest)
		refuses(client.ClusterSetup{CNI: fleet.Cilium}, "digest")
		s.wantOrders()
	})
}

func TestAClusterWithoutServersIsStoredWithItsSetup(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		n := client.NewCluster{
			Name: "shop", Endpoint: "https://192.0.2.1:6443", Firewall: true,
			Setup: &client.ClusterSetup{CNI: fleet.Cilium, ScheduleOnControlPlanes: true},
		}
		c := managetest.OK(s.Manager.CreateCluster(t.Context(), "test", n))(t)
		records := managetest.OK(s.Manager.Renderer.Records(t.Context()))(t)
		layer := records.Layer(fleet.ScopeCluster, c.ID)
		for _, name := range []string{"cni-none", "no-kube-proxy", "control-plane-workloads"} {
			if layer.PatchText(name) == "" {
				t.Errorf("patch %s is missing", name)
			}
		}
		addons := managetest.OK(s.Store.Addons(t.Context(), c.ID))(t)
		if cni := records.Firewalls[c.ID].Settings.CNI; len(addons) != 1 || cni != fleet.Cilium {
			t.Errorf("%d add-ons, and the firewall's CNI is %q", len(addons), cni)
		}

		n.Name, n.Firewall, n.Secrets = "running", false, string(c.Secrets)
		_, err := s.Manager.CreateCluster(t.Context(), "test", n)
		operationtest.WantError(t, "with secrets", err, "only for new clusters", "without setup")
	})
}

package store_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestFirewallRecordsAreKept(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		c, ctx := mustCluster(t, s, "prod"), t.Context()
		for _, on := range []bool{false, true} {
			mustEdit(t, s, func(e *store.Edit) error { return e.SetFirewallSettings(ctx, c.ID, fleet.FirewallSettings{On: on}) })
			must(0, s.SetClusterNetwork(ctx, c.ID, fleet.ClusterNetwork{Private: on}))(t)
			must(0, s.SetIngress(ctx, c.ID, fleet.ClusterIngress{Tunneled: on}))(t)
			if f := must(s.Firewall(ctx, c.ID))(t); f.Settings.On != on || f.Network.Private != on || f.Ingress.Tunneled != on {
				t.Errorf("the firewall is %+v", f)
			}
		}

		start := time.Unix(1e9, 0)
		for hour, host := range []string{"expires", "stays", "stays"} {
			at := start.Add(time.Duration(hour) * time.Hour)
			a := fleet.ManagerAddress{ClusterID: c.ID, Host: host, Local: netip.MustParseAddr("192.0.2.9"), LastAt: at}
			must(0, s.RecordManagerAddress(ctx, a, at.Add(-time.Hour)))(t)
		}
		if all := must(s.ManagerAddresses(ctx, c.ID))(t); len(all) != 1 || all[0].Seen.IsValid() || all[0].LastAt.Sub(all[0].FirstAt) != time.Hour {
			t.Errorf("the addresses are %+v", all)
		}

		f := store.ProviderFirewall{ServerID: mustSync(t, s, mustAccount(t, s, "a").ID, "x").Added[0].ID, ClusterID: c.ID}
		for _, change := range []*store.FirewallChange{{Old: provider.Firewall{On: true}}, nil} {
			stale := f
			f.Change = change
			must(0, s.SaveProviderFirewall(ctx, &f))(t)
			wantError(t, s.SaveProviderFirewall(ctx, &stale), fleet.Conflict)
			for _, clusterID := range []string{"", c.ID} {
				if all := must(s.ProviderFirewalls(ctx, clusterID))(t); len(all) != 1 || (all[0].Change == nil) != (change == nil) {
					t.Errorf("the records of %q are %+v", clusterID, all)
				}
			}
		}
		must(0, s.RemoveProviderFirewall(ctx, f))(t)
		wantError(t, s.RemoveProviderFirewall(ctx, f), fleet.Conflict)
	})
}

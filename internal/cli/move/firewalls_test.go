package move

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAServerThatAFirewallShutsOutIsRefused(t *testing.T) {
	ctx, s, p, cluster := t.Context(), storetest.SQLite(t).Open(t), newPlan(), fleet.NewID()
	if _, err := s.CreateCluster(ctx, fleet.Cluster{ID: cluster, Name: "prod", Endpoint: "https://192.0.2.1:6443", Secrets: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	check := func(server, manager, refusal string) {
		t.Helper()
		settings := fleet.FirewallSettings{On: true, Manager: []string{manager}}
		plan, err := firewall.NewPlan(settings, firewall.Facts{Manager: firewall.LocateManager(settings, nil, time.Now())})
		saveErr := s.Edit(ctx, "test", nil, func(e *store.Edit) error { return e.SetFirewallSettings(ctx, cluster, settings) })
		if err := errors.Join(err, saveErr, s.SetIngress(ctx, cluster, plan.Ingress())); err != nil {
			t.Fatal(err)
		}
		p.addresses = []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr(server)}
		checkError(t, server+" in "+manager, new(dataCopy).checkRecords(ctx, s, nil, p), refusal)
	}
	check("203.0.113.7", "198.51.100.9", "would lock the manager out")
	check("203.0.113.7", "203.0.113.0/24", "")
	check("10.0.0.7", "10.0.0.0/8", "would lock the manager out")
	check("10.0.0.7", firewall.WordEverywhere, "")

	update := fleet.Operation{ID: fleet.NewID(), Kind: verb.Firewall.Kind, ClusterID: cluster, CreatedAt: time.Now()}
	fail := func(fleet.Operation) (workflow.Change, error) { return workflow.Change{State: fleet.Failed}, nil }
	if err := errors.Join(s.CreateOperation(ctx, update, nil), s.UpdateAndFence(ctx, update.ID, fail)); err != nil {
		t.Fatal(err)
	}
	check("203.0.113.7", firewall.WordEverywhere, "did not finish")
}

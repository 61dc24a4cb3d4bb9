package web_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// seedFirewallPages gives the cluster of seedClusterPages a firewall, and returns the URLs of its pages.
func (l *lab) seedFirewallPages(t testing.TB) []string {
	t.Helper()
	l.storeFirewall(t, "big")
	return []string{"/clusters/prod/firewall", "/clusters/big/firewall", "/clusters/big/firewall/on", "/clusters/big/firewall/off"}
}

// storeFirewall records a firewall that is on, and has reached no node yet.
func (l *lab) storeFirewall(t testing.TB, cluster string) {
	t.Helper()
	ctx := t.Context()
	c, err := l.store.Cluster(ctx, cluster)
	must(t, err)
	settings := fleet.FirewallSettings{
		On: true, Talos: []string{"203.0.113.0/24", "2001:db8:1234:5678:9abc:def0:1234:5678"},
		Ports: []string{"web: tcp 80,443", "a-rather-long-name-of-a-port: tcp 5432-5439 from 198.51.100.0/24"},
	}
	must(t, l.store.Edit(ctx, "set the firewall", nil, func(e *store.Edit) error { return e.SetFirewallSettings(ctx, c.ID, settings) }))
	must(t, l.store.SetClusterNetwork(ctx, c.ID, fleet.ClusterNetwork{
		Published: []fleet.PublishedPort{{Owner: "service games/lobby", Protocol: fleet.UDP, Port: 30777}},
	}))
	manager := netip.MustParseAddr("192.0.2.9")
	must(t, l.store.RecordManagerAddress(ctx, fleet.ManagerAddress{ClusterID: c.ID, Host: "test", Local: manager, Seen: manager, LastAt: time.Now()}, time.Time{}))
}

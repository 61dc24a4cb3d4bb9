package providertest

import (
	"errors"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func openPort(port string, isRobot bool) provider.Firewall {
	rule := provider.FirewallRule{Name: "test", Protocol: "tcp", Ports: port, From: []string{"192.0.2.9/32"}}
	if isRobot {
		rule.IPVersion = "ipv4"
	}
	return provider.Firewall{On: true, In: []provider.FirewallRule{rule}}
}

func testFirewall(t *testing.T, p Provider) {
	a := p.Open(t, 5)
	d := a.Driver(nil).(provider.FirewallDriver)
	set := func(ids []string, f provider.Firewall) {
		t.Helper()
		if err := d.SetFirewall(t.Context(), "owner", ids, f); !errors.Is(err, provider.ErrFirewallPending) {
			t.Fatalf("a change begins with %v", err)
		}
		eventuallyEvery(t, 50*time.Millisecond, "the firewall", func() bool {
			err := d.SetFirewall(t.Context(), "owner", ids, f)
			if !errors.Is(err, provider.ErrFirewallPending) {
				must(t, err)
			}
			return err == nil
		})
	}
	want := func(first, rest provider.Firewall) {
		t.Helper()
		states, err := d.Firewalls(t.Context(), "owner", a.ServerIDs)
		must(t, err)
		for _, id := range a.ServerIDs {
			if state, ok := states[id]; !ok || state.Pending || state.Hash() != first.Hash() {
				t.Errorf("server %s has %+v, want %+v", id, state, first)
			}
			first = rest
		}
	}

	off, web, ssh := provider.Firewall{}, openPort("80-85", p.StatelessFirewall), openPort("22", p.StatelessFirewall)
	want(off, off)
	set(a.ServerIDs, web)
	want(web, web)
	set(a.ServerIDs[:1], ssh)
	want(ssh, web)
	set(a.ServerIDs, off)
	want(off, off)
}

func testFirewallOfUnknownServer(t *testing.T, p Provider) {
	d := p.Open(t, 1).Driver(nil).(provider.FirewallDriver)
	states, err := d.Firewalls(t.Context(), "owner", []string{"999999"})
	if must(t, err); len(states) > 0 {
		t.Errorf("it has %v", states)
	}
	must(t, d.SetFirewall(t.Context(), "owner", []string{"999999"}, openPort("22", p.StatelessFirewall)))
}

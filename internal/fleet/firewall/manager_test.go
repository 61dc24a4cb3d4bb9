package firewall

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestOnlyFixedAddressesOfTheManagerAreReliedOn(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	used := func(host, local, seen string, ago time.Duration) fleet.ManagerAddress {
		seenAddress, _ := netip.ParseAddr(seen)
		return fleet.ManagerAddress{Host: host, Local: netip.MustParseAddr(local), Seen: seenAddress, FirstAt: now.Add(-ago), LastAt: now.Add(-ago)}
	}
	fixed, onHeroku := used("a", "192.0.2.9", "192.0.2.9", 0), used("a", "192.0.2.9", "192.0.2.9", 0)
	onHeroku.Unstable = "it runs on Heroku"

	type history = []fleet.ManagerAddress
	for _, c := range []struct {
		name    string
		history history
		setting []string
		want    string
	}{
		{"nothing is known", nil, nil, "no node has reported its address"},
		{"only the host has spoken", history{used("a", "192.0.2.9", "", 0)}, nil, "no node has reported its address"},
		{"a node agrees", history{used("a", "192.0.2.9", "", day), fixed}, nil, "[192.0.2.9/32]"},
		{"both families", history{fixed, used("a", "2001:db8::9", "2001:db8::9", 0)}, nil, "[192.0.2.9/32 2001:db8::9/128]"},
		{"a new replica is let in on its word", history{fixed, used("b", "2001:db8:9::9", "", time.Minute)}, nil, "[192.0.2.9/32 2001:db8:9::9/128]"},
		{"that did not help it", history{fixed, used("b", "10.1.1.1", "", time.Hour)}, nil, "has not reached a node from 10.1.1.1"},
		{"no node has IPv6 yet", history{fixed, used("a", "2001:db8::9", "", day)}, nil, "[192.0.2.9/32 2001:db8::9/128]"},
		{"which may be behind NAT", history{fixed, used("a", "fd00::9", "", day)}, nil, "has not reached a node from fd00::9"},
		{"NAT", history{used("a", "10.1.1.1", "192.0.2.9", 0)}, nil, "behind NAT"},
		{"nodes disagree", history{fixed, used("a", "192.0.2.9", "192.0.2.10", 0)}, nil, "varies by node or over time"},
		{"days disagree", history{used("a", "192.0.2.8", "192.0.2.8", 2*day), fixed}, nil, "varies by node or over time"},
		{"that was long ago", history{used("a", "192.0.2.8", "192.0.2.8", 8*day), fixed}, nil, "[192.0.2.9/32]"},
		{"the host is known to move", history{onHeroku}, nil, "Heroku"},
		{"people know better", history{onHeroku}, []string{"192.0.2.0/28"}, "[192.0.2.0/28]"},
		{"people know that it moves", history{fixed}, []string{WordEverywhere}, "configured as dynamic"},
	} {
		m := LocateManager(fleet.FirewallSettings{Manager: c.setting}, c.history, now)
		if got := fmt.Sprint(m.Networks, m.Unknown); !strings.Contains(got, c.want) || IsEverywhere(m.Networks) == strings.HasPrefix(c.want, "[") {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

package firewalls_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
)

func TestAFeaturesPortDoesNotCostAnOldTalosItsFirewall(t *testing.T) {
	wireGuard := fleet.Listener{
		Feature: "WireGuard", Protocol: fleet.UDP, Port: 51111, From: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")},
	}
	newPlan := func(listeners ...fleet.Listener) (p firewalls.Plan) {
		p.Record.Settings.On, p.Facts.ControlPlaneListeners = true, listeners
		address := []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}
		p.Facts.Members = []firewall.Member{{Role: fleet.ControlPlane, Addresses: address}}
		var err error
		if p.Plan, err = firewall.NewPlan(p.Record.Settings, p.Facts); err != nil {
			t.Fatal(err)
		}
		p.Ingress = p.Plan.Ingress()
		return p
	}
	without, with := newPlan().Ingress, newPlan(wireGuard).Ingress

	for _, tc := range []struct {
		name, talos  string
		stored, want fleet.ClusterIngress
	}{
		{"old Talos at its limit", "v1.13.8", without, without},
		{"no limit", "v1.13.9", without, with},
		{"the port is in use", "v1.13.8", with, with},
		{"no rules to lose", "v1.13.8", fleet.ClusterIngress{}, with},
	} {
		p := newPlan(wireGuard)
		p.Record.Ingress = tc.stored
		p.Members = []firewalls.Member{{
			Server:  fleet.Server{TalosVersion: tc.talos, Assignment: fleet.Assignment{Role: fleet.ControlPlane}},
			Running: fleet.NodeNetwork{Ingress: tc.stored.ControlPlanes.Hash, OtherRules: 8 - len(without.ControlPlanes.Rules)},
		}}
		overfull := p.Members[0] // loses its rules either way, which must not decide for the other node
		overfull.Running.OtherRules = 8
		p.Members = []firewalls.Member{overfull, p.Members[0]}
		p.KeepRulesOnOldTalos()

		got := p.Ingress.ControlPlanes
		isNoted := strings.Contains(strings.Join(p.Notes, " "), "(WireGuard) stay closed")
		if got.Hash != tc.want.ControlPlanes.Hash || isNoted != (got.Hash == without.ControlPlanes.Hash) {
			t.Errorf("%s: rules %+v, notes %q", tc.name, got.Rules, p.Notes)
		}
	}
}

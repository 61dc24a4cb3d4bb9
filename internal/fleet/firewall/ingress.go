package firewall

import (
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AdmitsManager reports whether the rules in a cluster's machine configs let an address reach Talos' API.
func AdmitsManager(ingress fleet.ClusterIngress, from netip.Addr) bool {
	admits := func(role fleet.Ingress) bool {
		return len(role.Rules) == 0 || slices.ContainsFunc(role.Rules, func(r fleet.IngressRule) bool {
			return Service{Protocol: r.Protocol, Ports: r.Ports}.HasPort(fleet.TCP, TalosPort) && Contains(r.From, from)
		})
	}
	return admits(ingress.ControlPlanes) && admits(ingress.Workers)
}

// BlockedAddress returns the first of the manager's addresses that a node's rules do not admit, or an invalid one. It
// judges by the rules that the node was last seen with, because the stored ones also change while it is unreachable.
func BlockedAddress(addresses []netip.Addr, node fleet.Server, stored fleet.ClusterIngress) netip.Addr {
	if !node.IsNode() || node.Observed == nil { // no address has reached it yet
		return netip.Addr{}
	}
	target, _ := netip.ParseAddr(node.Address())
	for _, a := range addresses {
		admits := AdmitsManager(stored, a)
		if n := node.Observed.Network; n != nil && len(n.TalosFrom) > 0 {
			admits = Contains(n.TalosFrom, a)
		}
		if !admits && a.Is4() == target.Is4() {
			return a
		}
	}
	return netip.Addr{}
}

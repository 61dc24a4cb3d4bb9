package talosnode

import (
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// cloudNIC returns the node's interface in a Cloud network that has an address.
func (n *node) cloudNIC(address netip.Addr) (world.PrivateNIC, bool) {
	for _, nic := range n.machine.PrivateNICs() {
		if nic.Address == address {
			return nic, true
		}
	}
	return world.PrivateNIC{}, false
}

// isWiredTo reports whether Hetzner carries packets from an address of n to an address of another node. A Cloud network
// is reachable only from inside, and through the gateway of its vSwitch subnet.
func (n *node) isWiredTo(source netip.Addr, other *node, target netip.Addr) bool {
	remote, ok := other.cloudNIC(target)
	if !ok {
		return true
	}
	if local, ok := n.cloudNIC(source); ok {
		return local.NetworkID == remote.NetworkID
	}
	leadsThere := func(r linkRoute) bool {
		return r.to.Contains(target) && r.gateway == remote.VSwitchSubnet.Addr().Next()
	}
	isCoupled := func(l sideLink) bool {
		return n.machine.VSwitchAt(l.vlan) == remote.VSwitchID && slices.ContainsFunc(l.routes, leadsThere)
	}
	return remote.VSwitchSubnet.Contains(source) && slices.ContainsFunc(n.net.Load().effective().sideLinks, isCoupled)
}

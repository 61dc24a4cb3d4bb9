package world

import (
	"net/netip"
	"slices"
)

// The largest packets on Hetzner's networks.
const (
	PublicMTU       = 1500
	CloudNetworkMTU = 1450
	VSwitchMTU      = 1400
)

// SetPathMTU limits the packets between two machines, in both directions and on every network; 0 removes the limit.
func (n *Network) SetPathMTU(a, b *Machine, mtu int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pathMTUs[[2]*Machine{a, b}], n.pathMTUs[[2]*Machine{b, a}] = mtu, mtu
}

// PathMTU returns the largest packet that the provider carries from a machine to an address of another, whatever their links
// are configured to send.
func (n *Network) PathMTU(from, to *Machine, target netip.Addr) int {
	mtu := VSwitchMTU
	switch {
	case slices.Contains(to.Addresses(), target):
		mtu = PublicMTU
	case from.Kind == Cloud && to.Kind == Cloud:
		mtu = CloudNetworkMTU
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if limit := n.pathMTUs[[2]*Machine{from, to}]; limit > 0 {
		return min(mtu, limit)
	}
	return mtu
}

// SetIPv4 gives a machine that is off another public address. Dials to the old one time out. The caller keeps out the other
// readers of the machine's Spec.
func (m *Machine) SetIPv4(a netip.Addr) {
	n := m.World.Net
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.machines, m.IPv4)
	m.IPv4, n.machines[a] = a, m
	n.upCount[a] += 0 // makes the address known
}

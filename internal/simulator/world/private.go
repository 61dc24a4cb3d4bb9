package world

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// PrivateNIC is a network card in a Cloud network, and what DHCP offers on it.
type PrivateNIC struct {
	MAC     string
	Address netip.Addr
	Network netip.Prefix // all of it is behind its first address, the gateway

	NetworkID     int64
	VSwitchID     int64 // coupled with the network; 0: none
	VSwitchSubnet netip.Prefix
}

// VSwitchAt returns the ID of the vSwitch that a dedicated machine has on a VLAN, or 0.
func (m *Machine) VSwitchAt(vlan uint16) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.vswitches[vlan]
}

// SetVSwitches replaces the IDs of the machine's vSwitches, by VLAN.
func (m *Machine) SetVSwitches(byVLAN map[uint16]int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.vswitches = byVLAN
}

// NICsChanged tells the running system of network cards that have come or gone.
func (m *Machine) NICsChanged() <-chan struct{} { return m.nicsChanged }

// PrivateNICs returns the network cards after the first.
func (m *Machine) PrivateNICs() []PrivateNIC {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.privateNICs
}

// SetPrivateNICs replaces the network cards after the first. A running system notices soon after.
func (m *Machine) SetPrivateNICs(all []PrivateNIC) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if slices.Equal(m.privateNICs, all) {
		return
	}
	m.privateNICs = all
	select {
	case m.nicsChanged <- struct{}{}:
	default:
	}
}

// Accepts reports whether a TCP connection between public addresses would succeed now.
func (n *Network) Accepts(from netip.Addr, to netip.AddrPort) bool {
	return n.isListening(to.String()) && n.Passes(Flow{Protocol: TCP, From: netip.AddrPortFrom(from, firstSourcePort), To: to})
}

// AcceptsPrivate reports whether DialPrivate would succeed now.
func (m *Machine) AcceptsPrivate(from netip.Addr, to netip.AddrPort) bool {
	return m.passesPrivate(Flow{Protocol: TCP, From: netip.AddrPortFrom(from, firstSourcePort), To: to}) && m.World.Net.isListening(m.listenerFor(to))
}

// DialPrivate connects to a private address of the machine, past the provider's firewall.
func (m *Machine) DialPrivate(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	return m.World.Net.DialOver(ctx, nil, from, m.listenerFor(to), func(f Flow) bool {
		f.To = to
		return f.Established || m.passesPrivate(f)
	})
}

// SetPrivateLinkDown sets Faults.PrivateLinkDown, which also stalls open connections.
func (m *Machine) SetPrivateLinkDown(isDown bool) {
	m.SetFaults(func(f *Faults) { f.PrivateLinkDown = isDown })
	m.World.Net.RulesChanged(m)
}

// passesPrivate asks the running system. One without a Filter has no private address.
func (m *Machine) passesPrivate(f Flow) bool {
	n := m.World.Net
	n.mu.Lock()
	filter := n.filters[m.firstAddress()]
	n.mu.Unlock()
	return filter != nil && filter(f) && !m.CurrentFaults().PrivateLinkDown
}

// listenerFor returns the public address whose listener also serves a private one. Private addresses are not unique in the world.
func (m *Machine) listenerFor(private netip.AddrPort) string {
	return netip.AddrPortFrom(m.firstAddress(), private.Port()).String()
}

func (m *Machine) firstAddress() netip.Addr {
	if all := m.Addresses(); len(all) > 0 {
		return all[0]
	}
	return netip.Addr{}
}

func (n *Network) isListening(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listeners[addr] != nil
}

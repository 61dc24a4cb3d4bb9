package simulator

import (
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// FlannelPort is the UDP port of VXLAN in the Flannel that Talos ships.
const FlannelPort = 4789

// Reach reports whether a new TCP connection, or a UDP datagram, from an address passes the provider's and Talos' rules at any
// public address that the machine has in the same family. It does not ask whether the machine is up or anything listens.
func (s *Simulator) Reach(from netip.Addr, to *world.Machine, protocol world.Protocol, port uint16) bool {
	return slices.ContainsFunc(to.Addresses(), func(a netip.Addr) bool {
		f := world.Flow{Protocol: protocol, From: netip.AddrPortFrom(from, 40000), To: netip.AddrPortFrom(a, port), OneWay: protocol == world.UDP}
		return a.Is4() == from.Is4() && s.World.Net.Passes(f)
	})
}

// ReachBetween is Reach from a machine. Running nodes of one cluster also use their private networks and KubeSpan.
func (s *Simulator) ReachBetween(from, to *world.Machine, protocol world.Protocol, port uint16) bool {
	if reach, peers := s.clusters.Reach(from, to, protocol, port); peers {
		return reach
	}
	return slices.ContainsFunc(from.Addresses(), func(a netip.Addr) bool { return s.Reach(a, to, protocol, port) })
}

// ReachFromOwnPod reports whether a pod reaches a port of its own node. To other nodes it has its node's address.
func (s *Simulator) ReachFromOwnPod(m *world.Machine, protocol world.Protocol, port uint16) bool {
	return s.clusters.ReachFromOwnPod(m, protocol, port)
}

// CutPaths lists the connections that the running nodes of a machine's cluster need among each other and cannot make now: for
// etcd, the kubelets, the Kubernetes API, trustd, and the CNI's tunnel on a UDP port (0: none).
func (s *Simulator) CutPaths(member *world.Machine, cniPort uint16) []talosnode.Path {
	return s.clusters.CutPaths(member, cniPort)
}

// OnRulesChanged registers a function that runs whenever a machine's Robot firewall, its Cloud firewalls or its Talos config
// has taken effect, until the simulator is closed. Calls come one at a time, and may use Reach and CutPaths.
func (s *Simulator) OnRulesChanged(f func(*world.Machine)) { s.World.Net.OnRulesChanged(f) }

// ChangeAddress gives a machine an unused public IPv4 address, and returns it. As at Hetzner, the machine is off meanwhile. A
// system with a static address keeps the old one, and is unreachable.
func (s *Simulator) ChangeAddress(m *world.Machine) netip.Addr {
	s.lastNumber++
	a, _ := s.addressesFor(m.Kind, s.lastNumber)
	m.CutPower()
	s.Robot.WithLock(func() { s.Cloud.WithLock(func() { m.SetIPv4(a) }) })
	m.PowerOn()
	return a
}

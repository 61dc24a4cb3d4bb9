package talosnode

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// anySourcePort stands for the source port of a connection that is only asked about, not made.
const anySourcePort = 40000

// kubeSpan is a node's KubeSpan config.
type kubeSpan struct {
	enabled bool
	bypass  bool // allowDownPeerBypass: traffic goes bare while the tunnel is down
	mtu     uint32
}

func newKubeSpan(cfg config.Provider) kubeSpan {
	c := cfg.NetworkKubeSpanConfig()
	if c == nil || !c.Enabled() {
		return kubeSpan{}
	}
	return kubeSpan{enabled: true, bypass: !c.ForceRouting(), mtu: c.MTU()}
}

// dial connects from this machine to an address in the world, or outside it if the world does not contain the address. It
// resolves private network addresses among the cluster's nodes.
func (n *node) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	to, _ := netip.ParseAddrPort(addr)
	if other := n.env.Clusters.nodeAt(n, to.Addr()); other != nil {
		listener := to
		if !slices.Contains(other.machine.Addresses(), to.Addr()) {
			listener = netip.AddrPortFrom(other.primaryAddress(), to.Port())
		}
		source, ok := n.net.Load().effective().sourceFor(other.net.Load().effective(), to.Addr())
		if !ok {
			source = n.primaryAddress()
		}
		conn, err := n.world.Net.DialOver(ctx, n.machine, source, listener.String(), func(f world.Flow) bool {
			f.To = to
			return n.delivers(other, f)
		})
		if err != nil {
			return nil, err
		}
		return &pathConn{Conn: conn, from: n, to: other, target: to.Addr()}, nil
	}
	if n.env.Outside != nil && !n.world.Net.Contains(addr) {
		if err := n.machine.AwaitDialOut(ctx, addr); err != nil {
			return nil, err
		}
		return n.env.Outside(ctx, network, addr)
	}
	return n.world.Net.Dialer(n.primaryAddress())(ctx, network, addr)
}

// acceptsConnection reports whether the node accepts a new connection. It is the world.Filter for the machine's addresses.
func (n *node) acceptsConnection(f world.Flow) bool {
	s, from := n.net.Load().effective(), f.From.Addr()
	own := s.ips()
	if !slices.Contains(own, f.To.Addr()) {
		return false
	}
	overLoopback := slices.Contains(own, from)
	return overLoopback || s.canRouteTo(from) && s.firewall.allows(f.Protocol, from, f.To.Port())
}

// canReach reports whether n can connect to a TCP port of another node at any of its addresses.
func (n *node) canReach(other *node, port uint16) bool {
	return n.canReachAt(other, other.net.Load().effective().ips(), world.TCP, port)
}

// canReachEtcd is canReach for the addresses that the other node's etcd advertises.
func (n *node) canReachEtcd(other *node, port uint16) bool {
	return n.canReachAt(other, other.net.Load().etcdIPs, world.TCP, port)
}

// canReachAt reports whether a new connection, or a datagram, from n arrives at any of the given addresses of another node.
func (n *node) canReachAt(other *node, targets []netip.Addr, protocol world.Protocol, port uint16) bool {
	return n == other || slices.ContainsFunc(targets, func(a netip.Addr) bool {
		from := netip.AddrPortFrom(netip.IPv4Unspecified(), anySourcePort)
		return n.delivers(other, world.Flow{Protocol: protocol, From: from, To: netip.AddrPortFrom(a, port), OneWay: protocol == world.UDP})
	})
}

// delivers reports whether a flow from n to another node works. Traffic to a known KubeSpan peer takes the tunnel, whose
// interface the firewall trusts, or nothing.
func (n *node) delivers(other *node, f world.Flow) bool {
	if n == other {
		return true
	}
	local, remote := n.net.Load().effective().kubeSpan, other.net.Load().effective().kubeSpan
	if local.enabled && remote.enabled && n.discovered.Load() && other.discovered.Load() {
		if n.tunnelEndpoint(other).IsValid() {
			return true
		}
		if !local.bypass || !remote.bypass {
			return false
		}
	}
	return n.deliversBare(other, f)
}

// deliversBare reports whether a flow passes outside any tunnel. It chooses the flow's source address.
func (n *node) deliversBare(other *node, f world.Flow) bool {
	remote := other.net.Load().effective()
	source, ok := n.net.Load().effective().sourceFor(remote, f.To.Addr())
	f.From = netip.AddrPortFrom(source, f.From.Port())
	if f.To.Addr().IsPrivate() && (n.machine.CurrentFaults().PrivateLinkDown || other.machine.CurrentFaults().PrivateLinkDown) {
		return false
	}
	ok = ok && n.isWiredTo(source, other, f.To.Addr()) && other.isWiredTo(f.To.Addr(), n, source)
	return ok && n.machine.Passes(f, false) && other.machine.Passes(f, true) &&
		(f.Established || remote.firewall.allows(f.Protocol, source, f.To.Port()))
}

// sourceFor returns the address from which s reaches an address of other: the one in the target's network, or else the first of
// its family. Private addresses reach only each other. The world translates between IPv4 and IPv6, like NAT64.
func (s *netState) sourceFor(other *netState, target netip.Addr) (source netip.Addr, ok bool) {
	if !slices.ContainsFunc(other.addresses, func(p netip.Prefix) bool { return p.Addr() == target }) {
		return source, false
	}
	for _, p := range s.addresses {
		a := p.Addr()
		routed := a.Is4() != target.Is4() && s.hasDefaultRoute(a) && other.hasDefaultRoute(target) || s.canRouteTo(target) && other.canRouteTo(a)
		switch {
		case !routed || a.IsPrivate() != target.IsPrivate():
		case p.Contains(target) || s.isOnLinkTo(p, target):
			return a, true
		case !ok || source.Is4() != target.Is4() && a.Is4() == target.Is4():
			source, ok = a, true
		}
	}
	return source, ok
}

// isOnLinkTo reports whether an address belongs to a side link that has a route to target.
func (s *netState) isOnLinkTo(address netip.Prefix, target netip.Addr) bool {
	return slices.ContainsFunc(s.sideLinks, func(l sideLink) bool {
		hasRoute := slices.ContainsFunc(l.routes, func(r linkRoute) bool { return r.to.Contains(target) })
		return hasRoute && slices.Contains(l.addresses, address)
	})
}

// tunnelEndpoint returns the address at which n has a WireGuard tunnel to another node, or an invalid one. Either side can
// open it.
func (n *node) tunnelEndpoint(other *node) netip.AddrPort {
	const port = constants.KubeSpanDefaultPort
	opens := func(from, to *node) (netip.Addr, bool) {
		for _, p := range to.net.Load().effective().addresses {
			if from.deliversBare(to, world.Flow{Protocol: world.UDP, From: netip.AddrPortFrom(p.Addr(), port), To: netip.AddrPortFrom(p.Addr(), port)}) {
				return p.Addr(), true
			}
		}
		return netip.Addr{}, false
	}
	endpoint, ok := opens(n, other)
	if !ok {
		if own, opened := opens(other, n); opened {
			endpoint, _ = other.net.Load().effective().sourceFor(n.net.Load().effective(), own)
		}
	}
	return netip.AddrPortFrom(endpoint, port)
}

// kubeSpanPeer returns the state of the tunnel to a discovered member.
func (n *node) kubeSpanPeer(a affiliate) resources.KubeSpanPeer {
	peer := resources.KubeSpanPeer{Member: a.Member}
	if other := n.env.Clusters.nodeAt(n, a.address); other != nil {
		peer.Endpoint = n.tunnelEndpoint(other)
	}
	return peer
}

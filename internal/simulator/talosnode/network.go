package talosnode

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// networkApplyDelay is the time from the response to ApplyConfiguration until Talos' controllers have reconfigured the kernel.
const networkApplyDelay = time.Second

// netState is a node's network under one config. It is immutable.
type netState struct {
	addresses []netip.Prefix
	routes    []route
	firewall  firewall
	kubeSpan  bool

	// Like Talos' resources, etcdIPs and nodeIPs keep their last value while the config selects no address. They are empty if it
	// never selected one.
	etcdIPs, nodeIPs []netip.Addr

	previous    *netState // applies until effectiveAt
	effectiveAt time.Time
}

// route is an entry of the main routing table.
type route struct {
	to        netip.Prefix
	metric    uint32
	reachable bool // false: a wrong gateway, a link that leads elsewhere, or a black hole
}

// reconfigureNetwork applies a config's network settings; nil means no config.
func (n *node) reconfigureNetwork(cfg config.Provider) {
	prev, next := n.net.Load(), &netState{}
	next.addresses, next.routes = n.computeNetwork(cfg)
	if cfg != nil {
		next.firewall = newFirewall(cfg)
		next.kubeSpan = cfg.NetworkKubeSpanConfig() != nil && cfg.NetworkKubeSpanConfig().Enabled()
	}
	if cfg != nil && cfg.CompleteForBoot() {
		next.etcdIPs, next.nodeIPs = selectEtcdIPs(cfg, next.ips()), selectNodeIPs(cfg, next.ips())
	}

	if prev != nil {
		if len(next.etcdIPs) == 0 {
			next.etcdIPs = prev.etcdIPs
		}
		if len(next.nodeIPs) == 0 {
			next.nodeIPs = prev.nodeIPs
		}
		next.previous, next.effectiveAt = prev.effective(), time.Now().Add(n.world.RealDuration(networkApplyDelay))
	}
	n.net.Store(next)
}

// effective returns the state that the kernel has now.
func (s *netState) effective() *netState {
	if time.Now().Before(s.effectiveAt) {
		return s.previous
	}
	return s
}

func (s *netState) ips() (all []netip.Addr) {
	for _, p := range s.addresses {
		all = append(all, p.Addr())
	}
	return all
}

// canRouteTo reports whether packets reach an address, choosing the route by longest prefix and then by lowest metric.
func (s *netState) canRouteTo(to netip.Addr) bool {
	best := route{}
	for _, r := range s.routes {
		if r.to.Contains(to) && cmp.Or(cmp.Compare(r.to.Bits(), best.to.Bits()), cmp.Compare(best.metric, r.metric)) > 0 {
			best = r
		}
	}
	return best.reachable
}

// acceptsConnection reports whether the node accepts a new connection. It is the world.Filter for the machine's addresses.
func (n *node) acceptsConnection(from netip.Addr, to netip.AddrPort) bool {
	s := n.net.Load().effective()
	if !slices.Contains(s.ips(), to.Addr()) {
		return false
	}
	if slices.Contains(s.ips(), from) { // over loopback
		return true
	}
	if other := n.env.Clusters.nodeAt(n, from); other != nil {
		return other.canReach(n, to.Port())
	}
	return s.canRouteTo(from) && s.firewall.allows(nethelpers.ProtocolTCP, from, to.Port())
}

// canReach reports whether n can connect to a port of another node, trying all addresses of both.
func (n *node) canReach(other *node, port uint16) bool {
	local, remote := n.net.Load().effective(), other.net.Load().effective()
	if n == other || local.canConnect(remote, nethelpers.ProtocolTCP, port) {
		return true
	}
	// The firewall trusts the KubeSpan interface, and either side can open the tunnel.
	const udp, tunnel = nethelpers.ProtocolUDP, constants.KubeSpanDefaultPort
	return local.kubeSpan && remote.kubeSpan && (local.canConnect(remote, udp, tunnel) || remote.canConnect(local, udp, tunnel))
}

// canConnect reports whether any address of s can connect to any address of other. Private addresses reach only each other. The
// world translates between IPv4 and IPv6, like NAT64.
func (s *netState) canConnect(other *netState, protocol nethelpers.Protocol, port uint16) bool {
	for _, from := range s.addresses {
		for _, to := range other.addresses {
			a, b := from.Addr(), to.Addr()
			routed := a.Is4() != b.Is4() && s.hasDefaultRoute(a) && other.hasDefaultRoute(b) || s.canRouteTo(b) && other.canRouteTo(a)
			if routed && a.IsPrivate() == b.IsPrivate() && other.firewall.allows(protocol, a, port) {
				return true
			}
		}
	}
	return false
}

// hasDefaultRoute reports whether a's address family has a working default route.
func (s *netState) hasDefaultRoute(a netip.Addr) bool {
	return s.canRouteTo(defaultRoutePrefix(a).Addr())
}

// defaultRoutePrefix returns 0.0.0.0/0 or ::/0, depending on a's family.
func defaultRoutePrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, 0).Masked() }

// addresses returns the addresses of all links, the NIC's first.
func (n *node) addresses() []netip.Addr { return n.net.Load().ips() }

// nodeAt returns the running node of n's cluster that has an address, or nil.
func (c *Clusters) nodeAt(n *node, a netip.Addr) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stateFor(n).byAddr[a]
}

// canReachTrustd reports whether a worker can request its certificate from a control plane.
func (c *Clusters) canReachTrustd(n *node) bool {
	return slices.ContainsFunc(c.runningNodes(n), func(o *node) bool { return o.services.isUp("trustd") && n.canReach(o, constants.TrustdPort) })
}

// isCutOffFromEtcd reports whether other members are running and n can reach none of them.
func (c *Clusters) isCutOffFromEtcd(n *node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	others := false
	for _, e := range c.stateFor(n).etcds {
		for _, m := range e.members {
			if !m.isUp() || m.node == n {
				continue
			}
			if n.canReach(m.node, constants.EtcdPeerPort) && m.node.canReach(n, constants.EtcdPeerPort) {
				return false
			}
			others = true
		}
	}
	return others
}

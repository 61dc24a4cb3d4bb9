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

	// Like Talos' resources, both keep their last value while the config selects no address. They are empty if it never selected one.
	etcdIPs, nodeIPs []netip.Addr

	previous    *netState // applies until effectiveAt
	effectiveAt time.Time
}

// route is an entry of the main routing table.
type route struct {
	to       netip.Prefix
	metric   uint32
	delivers bool // false: a wrong gateway, a link that leads elsewhere, or a black hole
}

// reconfigureNetwork applies a config's network settings; nil means no config.
func (n *node) reconfigureNetwork(cfg config.Provider) {
	was, now := n.net.Load(), &netState{}
	now.addresses, now.routes = n.computeNetwork(cfg)
	if cfg != nil {
		now.firewall = newFirewall(cfg)
		now.kubeSpan = cfg.NetworkKubeSpanConfig() != nil && cfg.NetworkKubeSpanConfig().Enabled()
	}
	if cfg != nil && cfg.CompleteForBoot() {
		now.etcdIPs, now.nodeIPs = etcdIPs(cfg, now.ips()), nodeIPs(cfg, now.ips())
	}

	if was != nil {
		if len(now.etcdIPs) == 0 {
			now.etcdIPs = was.etcdIPs
		}
		if len(now.nodeIPs) == 0 {
			now.nodeIPs = was.nodeIPs
		}
		now.previous, now.effectiveAt = was.effective(), time.Now().Add(n.w.RealDuration(networkApplyDelay))
	}
	n.net.Store(now)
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
	return best.delivers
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
	here, there := n.net.Load().effective(), other.net.Load().effective()
	if n == other || here.canConnect(there, nethelpers.ProtocolTCP, port) {
		return true
	}
	// The firewall trusts the KubeSpan interface, and either side can open the tunnel.
	const udp, tunnel = nethelpers.ProtocolUDP, constants.KubeSpanDefaultPort
	return here.kubeSpan && there.kubeSpan && (here.canConnect(there, udp, tunnel) || there.canConnect(here, udp, tunnel))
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

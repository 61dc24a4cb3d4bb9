package talosnode

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

// networkApplyDelay is the time from the response to ApplyConfiguration until Talos' controllers have reconfigured the kernel.
const networkApplyDelay = time.Second

// netState is a node's network under one config. It is immutable.
type netState struct {
	config    config.Provider // nil if the node has none
	addresses []netip.Prefix
	routes    []route
	firewall  firewall
	kubeSpan  kubeSpan
	nicMTU    uint32 // 0: the default
	sideLinks []sideLink
	complete  bool // the config is enough to boot
	bootHangs bool // the first rules did not load, so the services that wait for them never start

	// Like Talos' resources, etcdIPs and nodeIPs keep their last value while the config selects no address. They are empty if it
	// never selected one.
	etcdIPs, nodeIPs []netip.Addr

	previous    *netState // applies until effectiveAt
	effectiveAt time.Time
}

// sideLink is a link beside the uplink: a VLAN, or a card in a Cloud network.
type sideLink struct {
	link      resources.Link
	addresses []netip.Prefix
	routes    []linkRoute
	vlan      uint16
}

// route is an entry of the main routing table.
type route struct {
	to        netip.Prefix
	metric    uint32
	reachable bool // false: a wrong gateway, a link that leads elsewhere, or a black hole
}

// reconfigureNetwork applies a config's network settings; nil means no config.
func (n *node) reconfigureNetwork(cfg config.Provider) {
	n.netMu.Lock()
	defer n.netMu.Unlock()
	n.reconfigureNetworkLocked(cfg)
}

func (n *node) reconfigureNetworkLocked(cfg config.Provider) {
	prev, next := n.net.Load(), &netState{config: cfg}
	n.computeNetwork(cfg, next)
	if cfg != nil {
		next.firewall, next.kubeSpan, next.complete = newFirewall(cfg), newKubeSpan(cfg), cfg.CompleteForBoot()
	}
	if next.complete {
		next.etcdIPs, next.nodeIPs = selectEtcdIPs(cfg, next.ips()), selectNodeIPs(cfg, next.ips())
	}

	if prev != nil {
		next.bootHangs = prev.bootHangs
		if !next.firewall.loadsIn(n.bootInfo.Version, next.kubeSpan.enabled) {
			next.firewall, next.bootHangs = prev.firewall, prev.bootHangs || !prev.complete
		}
		if len(next.etcdIPs) == 0 {
			next.etcdIPs = prev.etcdIPs
		}
		if len(next.nodeIPs) == 0 {
			next.nodeIPs = prev.nodeIPs
		}
		next.previous, next.effectiveAt = prev.effective(), time.Now().Add(n.world.RealDuration(networkApplyDelay))
	}
	n.net.Store(next)
	if prev != nil {
		n.world.Go(func(ctx context.Context) {
			if n.sleep(ctx, networkApplyDelay) {
				n.world.Net.RulesChanged(n.machine)
			}
		})
	}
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
			if n.canReachEtcd(m.node, constants.EtcdPeerPort) && m.node.canReachEtcd(n, constants.EtcdPeerPort) {
				return false
			}
			others = true
		}
	}
	return others
}

package talosnode

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Path is a connection that a cluster needs.
type Path struct {
	Purpose  string // etcd, kubelet, kubernetes, trustd, cni
	From, To *world.Machine
	Protocol world.Protocol
	Port     uint16
}

func (p Path) String() string {
	return fmt.Sprintf("%s: %s to %s, %d/%s", p.Purpose, p.From.Name, p.To.Name, p.Port, p.Protocol)
}

// nodesOn returns the running, configured node on a machine and all such nodes of its cluster, or nil.
func (c *Clusters) nodesOn(m *world.Machine) (*node, []*node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, state := range c.byKey {
		if i := slices.IndexFunc(state.nodes, func(n *node) bool { return n.machine == m }); i >= 0 {
			return state.nodes[i], slices.Clone(state.nodes)
		}
	}
	return nil, nil
}

// Reach reports whether a new connection, or a datagram, from one node arrives at any address of another. peers is false unless
// both are running nodes of one cluster.
func (c *Clusters) Reach(from, to *world.Machine, protocol world.Protocol, port uint16) (reach, peers bool) {
	n, all := c.nodesOn(from)
	i := slices.IndexFunc(all, func(o *node) bool { return o.machine == to })
	if i < 0 {
		return false, false
	}
	return n.canReachAt(all[i], all[i].net.Load().effective().ips(), protocol, port), true
}

// ReachFromOwnPod reports whether a pod reaches a port of the node that it runs on. Only there does it keep its own address.
func (c *Clusters) ReachFromOwnPod(m *world.Machine, protocol world.Protocol, port uint16) bool {
	n, _ := c.nodesOn(m)
	if n == nil || n.config().K8sNetworkConfig() == nil {
		return false
	}
	return !slices.ContainsFunc(n.config().K8sNetworkConfig().PodCIDRs(), func(pods netip.Prefix) bool {
		return !n.net.Load().effective().firewall.allows(protocol, pods.Addr().Next().Next(), port)
	})
}

// CutPaths lists the paths between the running nodes of a machine's cluster that the cluster needs and that new connections
// cannot take now. cniPort is the UDP port of the CNI's tunnel; 0 means that it has none.
func (c *Clusters) CutPaths(member *world.Machine, cniPort uint16) (cut []Path) {
	_, nodes := c.nodesOn(member)
	isControlPlane := map[*node]bool{}
	for _, n := range nodes {
		isControlPlane[n] = n.isControlPlane()
	}
	args, runsFlannel := flannelArgs(nodes)
	for _, to := range nodes {
		s := to.net.Load().effective()
		all, nodeIP := s.ips(), s.nodeIPs[:min(1, len(s.nodeIPs))]
		tunnelEnd := nodeIP
		if a := s.flannelAddress(args); runsFlannel && a.IsValid() {
			tunnelEnd = []netip.Addr{a}
		}
		for _, from := range nodes {
			need := func(needed bool, purpose string, targets []netip.Addr, protocol world.Protocol, port uint16) {
				if needed && len(targets) > 0 && !from.canReachAt(to, targets, protocol, port) {
					cut = append(cut, Path{purpose, from.machine, to.machine, protocol, port})
				}
			}
			fromControlPlane, toControlPlane := isControlPlane[from], isControlPlane[to]
			need(fromControlPlane && toControlPlane, "etcd", s.etcdIPs, world.TCP, constants.EtcdClientPort)
			need(fromControlPlane && toControlPlane, "etcd", s.etcdIPs, world.TCP, constants.EtcdPeerPort)
			need(fromControlPlane, "kubelet", nodeIP, world.TCP, constants.KubeletPort)
			need(toControlPlane, "kubernetes", all, world.TCP, constants.DefaultControlPlanePort)
			need(!fromControlPlane && toControlPlane, "trustd", all, world.TCP, constants.TrustdPort)
			need(cniPort != 0, "cni", tunnelEnd, world.UDP, cniPort)
		}
	}
	return cut
}

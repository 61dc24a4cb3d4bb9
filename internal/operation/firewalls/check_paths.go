package firewalls

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// checkedPath is the way from a control plane to another node. Workers pass no calls on, so their paths are only derived.
type checkedPath struct {
	from, to *checkedNode
	pathResult
}

// pathResult is a row of the table without its nodes.
type pathResult struct {
	firewall.Path
	reach, basis, large string
	failure             string // the error, unless it is a timeout
	isSlow              bool   // a timeout may come from load, and proves nothing
	tunnelIsDown        bool
	isExplained         bool // the node does not answer the manager either
	toControlPlane      bool
}

func (c *firewallCheck) tryPaths(ctx context.Context) (paths []*checkedPath) {
	controlPlanes := controlPlanesOf(c.nodes)
	for _, to := range c.nodes {
		end := endpointOf(to, controlPlanes)
		for _, from := range controlPlanes {
			if from != to {
				p := &checkedPath{from, to, c.derivePath(endpointOf(from, controlPlanes), end, c.isSettled(from) && c.isSettled(to))}
				p.toControlPlane, paths = to.isControlPlane(), append(paths, p)
			}
		}
	}
	lastRetry := time.Now().Add(c.Prober.Timeout(checkStageTimeout / 2))
	probeAll(ctx, c.Prober.Timeouts, paths, maxParallelCalls, func(ctx context.Context, p *checkedPath) {
		c.tryPath(ctx, p)
		if p.large == client.LargePass || p.isExplained || p.tunnelIsDown || !p.from.answers {
			return
		}
		isConfirmed := false // a busy node misses timeouts too
		if time.Now().Before(lastRetry) {
			wasFast := c.endsAreFast(ctx, p)
			c.tryPath(ctx, p)
			isConfirmed = p.large == client.LargePass || wasFast && c.endsAreFast(ctx, p)
		}
		if !isConfirmed && p.failure == "" {
			p.reach, p.large, p.isSlow = client.CheckUnknown, client.CheckNotTried, true
		}
	})
	return paths
}

// isSettled reports whether a node answers, and has the plan's rules and no others that close ports.
func (c *firewallCheck) isSettled(n *checkedNode) bool {
	return n.answers && !c.refused && !c.plan.IsBehind(n.Member) && (c.plan.IsOn() || !n.Running.Blocks && n.Running.OtherRules == 0)
}

// derivePath relies on the plan, which lets in all that nodes need of each other.
func (c *firewallCheck) derivePath(from, to firewall.Endpoint, settled bool) pathResult {
	r := pathResult{Path: firewall.PathBetween(from, to), reach: client.CheckUnknown, basis: client.BasisDerived, large: client.CheckNotTried}
	if settled {
		r.reach = client.ReachYes
	}
	return r
}

func (c *firewallCheck) tryPath(ctx context.Context, p *checkedPath) {
	if !p.from.answers {
		return
	}
	target := p.to.public
	if p.from.private.IsValid() && p.to.private.IsValid() {
		target = p.to.private
	}
	p.reach, p.basis, p.large = client.ReachYes, client.BasisMeasured, client.LargePass

	err := c.Prober.Query(ctx, func(ctx context.Context) error { return p.from.conn.CallThrough(ctx, target) })
	p.tunnelIsDown = err != nil && peerOf(p.from, p.to).State == "down" // then an old connection may still look established
	switch p.failure = talos.FailureText(err); {
	case err == nil:
		err := c.Prober.Query(ctx, func(ctx context.Context) error { return p.from.conn.CallThroughLarge(ctx, target) })
		if p.failure = talos.FailureText(err); p.failure != "" {
			p.large = client.CheckNotTried
		} else if err != nil {
			p.large = client.LargeLost
		}
	// The first message of TLS already fills a packet.
	case p.failure == "" && !p.tunnelIsDown && (talos.IsHandshakeTimeout(err) || c.isConnected(ctx, p)):
		p.large = client.LargeLost
	default:
		p.reach, p.large, p.isExplained = client.ReachNo, client.CheckNotTried, !p.to.answers
	}
}

// endsAreFast reports whether both nodes send the large answer straight to the manager in half the time that the path had.
func (c *firewallCheck) endsAreFast(ctx context.Context, p *checkedPath) bool {
	ctx, cancel := c.Prober.WithTimeout(ctx, probe.Query/2)
	defer cancel()
	return p.from.conn.CallLarge(ctx) == nil && p.to.conn.CallLarge(ctx) == nil
}

// isConnected reports whether the target has a connection from the control plane.
func (c *firewallCheck) isConnected(ctx context.Context, p *checkedPath) (connected bool) {
	return p.to.answers && c.Prober.Query(ctx, func(ctx context.Context) error {
		own, callers, err := p.to.conn.Callers(ctx)
		connected = slices.ContainsFunc(callers, func(a netip.AddrPort) bool {
			return a.Addr() != p.to.seen && a != own && p.from.linkWith(a.Addr()).Name != "" // the manager may run on that node
		})
		return err
	}) == nil && connected
}

func (n *checkedNode) linkWith(a netip.Addr) client.NodeLink {
	for _, l := range n.links {
		if slices.ContainsFunc(l.Addresses, func(prefix string) bool { return strings.HasPrefix(prefix, a.String()+"/") }) {
			return l
		}
	}
	return client.NodeLink{}
}

// peerOf returns what a control plane knows of its KubeSpan tunnel to a node.
func peerOf(from, to *checkedNode) client.NodePeer {
	name := to.Hostname()
	if i := slices.IndexFunc(from.peers, func(p client.NodePeer) bool { return p.Name == name }); i >= 0 {
		return from.peers[i]
	}
	return client.NodePeer{}
}

func endpointOf(n *checkedNode, controlPlanes []*checkedNode) firewall.Endpoint {
	e := firewall.Endpoint{Provider: n.Provider, Public: int(n.linkWith(n.public).MTU), Private: int(n.linkWith(n.private).MTU), HasPrivate: n.private.IsValid()}
	if i := slices.IndexFunc(n.links, func(l client.NodeLink) bool { return l.Name == constants.KubeSpanLinkName }); i >= 0 {
		e.KubeSpanMTU = int(n.links[i].MTU)
		e.TunnelIsPrivate = slices.ContainsFunc(controlPlanes, func(from *checkedNode) bool {
			end, err := netip.ParseAddrPort(peerOf(from, n).Endpoint)
			return err == nil && end.Addr() == n.private
		})
	}
	return e
}

// reportPaths joins the control planes that get the same result for the same nodes.
func (c *firewallCheck) reportPaths(paths []*checkedPath) {
	type row struct {
		pathResult
		from *checkedNode
	}
	var targets groups[row]
	for _, p := range paths {
		if targets.add(row{p.pathResult, p.from}, p.to); p.from.answers && p.basis == client.BasisDerived {
			c.addNote("The check timed out, so some paths from control planes are derived, not tested.")
		}
	}

	type joinedRow struct {
		pathResult
		to string
	}
	var sources groups[joinedRow]
	targetsOf := map[joinedRow]client.NodeGroup{}
	controlPlanes := controlPlanesOf(c.nodes)
	for _, r := range targets.keys {
		to := targets.nodes[r]
		if r.toControlPlane && len(to) == len(controlPlanes)-1 && len(to) > 1 {
			to = controlPlanes
		}
		group := c.group(to)
		key := joinedRow{r.pathResult, strings.Join(group.Names, " ")}
		sources.add(key, r.from)
		targetsOf[key] = group
	}

	c.result.Paths = []client.CheckedPath{}
	for _, key := range sources.keys {
		c.addPath(c.group(sources.nodes[key]), targetsOf[key], key.pathResult)
	}
	c.reportWorkerPaths(controlPlanes)
	slices.SortStableFunc(c.result.Paths, func(a, b client.CheckedPath) int { return faultsFirst(a.Fault, b.Fault) })
}

// maxKindsOfWorkers bounds the rows between workers, which grow with its square.
const maxKindsOfWorkers = 12

// reportWorkerPaths adds a row for each pair of kinds of workers.
func (c *firewallCheck) reportWorkerPaths(controlPlanes []*checkedNode) {
	type kind struct {
		firewall.Endpoint
		settled bool
	}
	var kinds groups[kind]
	for _, n := range c.nodes {
		if !n.isControlPlane() {
			kinds.add(kind{endpointOf(n, controlPlanes), c.isSettled(n)}, n)
		}
	}
	if len(kinds.keys) > maxKindsOfWorkers {
		kinds.keys = kinds.keys[:maxKindsOfWorkers]
		c.addNote("The workers differ in too many ways, so some paths between them are omitted.")
	}
	for i, from := range kinds.keys {
		for _, to := range kinds.keys[i:] {
			if from != to || len(kinds.nodes[from]) > 1 {
				c.addPath(c.group(kinds.nodes[from]), c.group(kinds.nodes[to]), c.derivePath(from.Endpoint, to.Endpoint, from.settled && to.settled))
			}
		}
	}
}

func (c *firewallCheck) addPath(from, to client.NodeGroup, r pathResult) {
	row := client.CheckedPath{From: from, To: to, Via: r.Via, Reach: r.reach, ReachBasis: r.basis, MTU: r.MTU, Large: r.large}
	row.Fault = r.reach == client.ReachNo || r.large == client.LargeLost || r.LinkLimit > 0 || r.TunnelLimit > 0 ||
		r.isSlow || r.failure != ""
	if overhead, known := c.podOverhead(); known && r.MTU > 0 {
		row.PodMTU = r.MTU - overhead
	}
	if r.large == client.LargeLost && r.LinkLimit == 0 && r.TunnelLimit == 0 { // the measurement refutes the figures
		row.MTU, row.PodMTU = 0, 0
	}
	c.result.Paths = append(c.result.Paths, row)
	c.addPathFaults(from, to, r)
}

func (c *firewallCheck) addPathFaults(from, to client.NodeGroup, r pathResult) {
	between := fmt.Sprintf("from %s to %s (%s)", from.Label, to.Label, r.Via)
	switch {
	case r.isExplained:
	case r.tunnelIsDown:
		c.addFault(fleet.Advicef("open UDP port %d between them, and watch the peers: %s", firewall.KubeSpanPort, fleet.Command("node network", from.Names[0])), "KubeSpan is down %s", between)
	case r.failure != "":
		c.addFault(fleet.Advicef("check the nodes: %s", fleet.Command("cluster health", c.plan.Cluster.Name)), "calls %s fail: %s", between, r.failure)
	case r.isSlow:
		c.addFault(fleet.Advicef("the nodes or the manager may be under load, so repeat the check"), "timeout %s", between)
	case r.reach == client.ReachNo:
		c.addFault(c.blockedHint(), "no response %s", between)
	}

	lost := "may be lost"
	if r.large == client.LargeLost {
		lost = "are lost"
	}
	switch {
	case r.LinkLimit > 0:
		c.addFault(c.mtuHint(r), "large packets %s %s: a link has an MTU above %d", lost, between, r.LinkLimit)
	case r.TunnelLimit > 0:
		c.addFault(c.mtuHint(r), "large packets %s %s: KubeSpan has an MTU above %d", lost, between, r.TunnelLimit)
	case r.large == client.LargeLost:
		c.addFault(fleet.Advicef("if a second check agrees and no firewall has changed, the path MTU is below the link MTU. Lower mtu in the links' patch. To list the links: %s", fleet.Command("node network", to.Names[0])),
			"a connection opens %s, but large packets get no response", between)
	}
}

// mtuHint names the cluster's setting only if that is too large, because patches need not use it.
func (c *firewallCheck) mtuHint(r pathResult) fleet.Advice {
	name := c.plan.Cluster.Name
	change := fleet.Advicef(`set "mtu: %d" in the patch that configures the link`, r.LinkLimit)
	switch {
	case r.LinkLimit == 0:
		change = fleet.Advicef("lower the MTU in your patch, or with %s", fleet.Command("recipe apply", "kubespan", "--layer", "cluster/"+name, "--set", "mtu="+strconv.Itoa(r.TunnelLimit)))
	case r.Private && c.plan.Cluster.PrivateMTU > r.LinkLimit:
		change = fleet.Advicef("lower the MTU: %s", fleet.Command("cluster update", name, "--private-mtu", strconv.Itoa(r.LinkLimit)))
	}
	return fleet.Advicef("%s. Then apply it to the nodes: %s", change, fleet.Command("cluster apply", name))
}

// podOverhead returns what the CNI's tunnels take off a packet. The CNI is recorded only while the firewall is on.
func (c *firewallCheck) podOverhead() (overhead int, known bool) {
	cnis := c.plan.Record.Network.CNIs
	if len(cnis) == 0 {
		return firewall.VXLANOverhead, c.plan.Facts.Flannel != 0
	}
	for _, cni := range cnis {
		size := 0
		if cni.WireGuard {
			size = firewall.WireGuardOverhead
		}
		if cni.TunnelPort != 0 && (!cni.WireGuard || cni.Name == fleet.Cilium) { // only Cilium puts one tunnel into the other
			size += firewall.VXLANOverhead
		}
		overhead = max(overhead, size)
	}
	return overhead, true
}

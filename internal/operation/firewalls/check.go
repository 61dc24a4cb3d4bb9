package firewalls

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

const (
	// checkStageTimeout limits each of the two stages of a check. By default, they stay below the 30 s that
	// proxies give a request.
	checkStageTimeout = probe.Limit(12 * time.Second)
	maxParallelCalls  = 128
	maxCheckRows      = 200 // of each table
	maxCheckFaults    = 20
)

// checkQueue lets one check of a cluster run at a time in this replica.
type checkQueue struct {
	turn     chan struct{}
	finished atomic.Int64
	last     client.FirewallCheck // guarded by turn
}

// Check tries the ports of a cluster's nodes and the paths between them. It changes nothing, and connects only to the
// addresses in the records of those nodes. Callers that come while a check runs get its result, and must not modify it.
func (o *Operations) Check(ctx context.Context, clusterRef string) (client.FirewallCheck, error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return client.FirewallCheck{}, err
	}
	entry, _ := o.checks.LoadOrStore(c.ID, &checkQueue{turn: make(chan struct{}, 1)})
	queue := entry.(*checkQueue)
	before := queue.finished.Load()
	select {
	case queue.turn <- struct{}{}:
		defer func() { <-queue.turn }()
	case <-ctx.Done():
		return client.FirewallCheck{}, ctx.Err()
	}

	if queue.finished.Load() == before {
		result, err := o.runCheck(ctx, c)
		if err != nil {
			return result, err
		}
		queue.last = result
		queue.finished.Add(1)
	}
	return queue.last, nil
}

// firewallCheck is one run of a check.
type firewallCheck struct {
	*Operations
	plan    Plan
	refused bool // the settings give no plan, so nothing follows from the rules
	nodes   []*checkedNode
	result  client.FirewallCheck
}

// checkedNode is a node and what was measured of it.
type checkedNode struct {
	Member
	public, private netip.Addr // private is invalid if it has none

	conn    *talos.Node
	answers bool       // to the manager, through Talos' API
	seen    netip.Addr // the manager's address, as the node sees it
	links   []client.NodeLink
	peers   []client.NodePeer // of a control plane
	ports   []checkedPort
}

func (n *checkedNode) isControlPlane() bool { return n.Assignment.Role == fleet.ControlPlane }

// isLockedOut reports whether the rules that a node has explain why it does not answer the manager.
func (c *firewallCheck) isLockedOut(n *checkedNode) bool {
	return c.plan.BlockedAddress(n.Member).IsValid() &&
		!slices.ContainsFunc(c.nodes, func(other *checkedNode) bool { return other.answers })
}

func (o *Operations) runCheck(ctx context.Context, cluster fleet.Cluster) (client.FirewallCheck, error) {
	plan, err := o.LoadPlan(ctx, cluster.ID)
	if err != nil && fleet.KindOf(err) != fleet.Refused {
		return client.FirewallCheck{}, err
	}
	c := firewallCheck{Operations: o, plan: plan, refused: err != nil, nodes: checkableNodes(plan)}
	c.result = client.FirewallCheck{CheckedAt: o.Now(), On: plan.Record.Settings.On, Faults: []client.FirewallFault{}}
	if c.refused {
		c.addFault(fleet.AdviceOf(err), "%v", err)
	}
	if len(c.nodes) == 0 {
		return client.FirewallCheck{}, fleet.Errorf(fleet.Refused, "cluster %s has no node to check", cluster.Name).WithHint("install a server first")
	}

	for _, n := range c.nodes {
		if n.conn, err = o.ConnectWith(ctx, &cluster, n.Server); err != nil {
			return client.FirewallCheck{}, err
		}
		defer n.conn.Close()
	}
	var wg panics.WaitGroup
	var paths []*checkedPath
	wg.Go(func() { c.tryPorts(ctx) })
	wg.Go(func() {
		probeAll(ctx, c.Prober.Timeouts, c.nodes, maxParallelCalls, c.queryNode)
		paths = c.tryPaths(ctx)
	})
	if wg.Wait(); ctx.Err() != nil {
		return client.FirewallCheck{}, ctx.Err()
	}

	c.reportPorts()
	c.reportPortFaults()
	c.reportPaths(paths)
	c.truncate()
	return c.result, nil
}

// checkableNodes leaves out servers that the provider no longer lists: their addresses may belong to its next customer.
func checkableNodes(plan Plan) (nodes []*checkedNode) {
	for _, m := range plan.Members {
		public, err := netip.ParseAddr(m.Address())
		if err != nil || !m.IsNode() || !m.MissingAt.IsZero() {
			continue
		}
		n := &checkedNode{Member: m, public: public}
		for _, a := range m.Running.Addresses {
			if a.String() == m.Assignment.PrivateIP || !n.private.IsValid() && plan.Facts.Private.Contains(a) {
				n.private = a
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// probeAll calls try for the items in parallel, and skips an item if the stage has too little time left.
// A probe that has started gets its full time, so that silence always means the same.
func probeAll[T any](ctx context.Context, t probe.Timeouts, items []T, parallel int, try func(context.Context, T)) {
	lastStart := time.Now().Add(t.Timeout(checkStageTimeout - 2*probe.Query))
	var g panics.ErrGroup
	g.SetLimit(parallel)
	for _, item := range items {
		g.Go(func() error {
			if ctx.Err() == nil && time.Now().Before(lastStart) {
				try(ctx, item)
			}
			return nil
		})
	}
	_ = g.Wait() // no probe returns an error
}

func (c *firewallCheck) queryNode(ctx context.Context, n *checkedNode) {
	n.answers = c.Prober.Query(ctx, func(ctx context.Context) (err error) {
		if n.links, n.peers, err = n.conn.Links(ctx, n.isControlPlane()); err == nil {
			_, n.seen, _ = addressSeenBy(ctx, n.conn) // without it, less follows from the rules
		}
		return err
	}) == nil
}

func (c *firewallCheck) addFault(hint fleet.Advice, format string, args ...any) {
	if fault := (client.FirewallFault{Text: fmt.Sprintf(format, args...), Hint: hint.String()}); !slices.Contains(c.result.Faults, fault) {
		c.result.Faults = append(c.result.Faults, fault)
	}
}

func (c *firewallCheck) addNote(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(c.result.Notes, note) {
		c.result.Notes = append(c.result.Notes, note)
	}
}

func (c *firewallCheck) truncate() {
	r := &c.result
	if len(r.Faults) > maxCheckFaults || len(r.Ports) > maxCheckRows || len(r.Paths) > maxCheckRows {
		c.addNote("Only the first %d problems and %d rows of each table are shown.", maxCheckFaults, maxCheckRows)
	}
	r.Faults, r.Ports, r.Paths = r.Faults[:min(len(r.Faults), maxCheckFaults)], r.Ports[:min(len(r.Ports), maxCheckRows)], r.Paths[:min(len(r.Paths), maxCheckRows)]
}

// repairHint returns the advice for nodes or providers that lack their rules.
func (c *firewallCheck) repairHint() fleet.Advice {
	return fleet.Advicef("reapply the rules: %s", fleet.Command("cluster firewall", c.plan.Cluster.Name, "on"))
}

// blockedHint returns the advice for packets that the rules let in, and that do not arrive.
func (c *firewallCheck) blockedHint() fleet.Advice {
	if !c.result.On {
		return fleet.Advicef("check for another firewall: at the provider, in a patch, or in front of the manager")
	}
	return fleet.Advicef("check for another firewall on the path, or %s", c.repairHint())
}

// group names distinct nodes.
func (c *firewallCheck) group(nodes []*checkedNode) client.NodeGroup {
	var g client.NodeGroup
	for _, n := range nodes {
		g.Names = append(g.Names, n.Name)
	}
	slices.Sort(g.Names)

	g.Label = fleet.JoinTruncated(g.Names, 2)
	switch controlPlanes := len(controlPlanesOf(nodes)); {
	case len(nodes) == 1:
	case len(nodes) == len(c.nodes):
		g.Label = "all nodes"
	case controlPlanes == len(nodes) && controlPlanes == len(controlPlanesOf(c.nodes)):
		g.Label = "all control planes"
	case controlPlanes == 0 && len(nodes) == len(c.nodes)-len(controlPlanesOf(c.nodes)):
		g.Label = "all workers"
	}
	return g
}

func controlPlanesOf(nodes []*checkedNode) []*checkedNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *checkedNode) bool { return !n.isControlPlane() })
}

// groups collects nodes by a key, and keeps the order in which the keys came.
type groups[K comparable] struct {
	keys  []K
	nodes map[K][]*checkedNode
}

func (g *groups[K]) add(key K, n *checkedNode) {
	if g.nodes == nil {
		g.nodes = map[K][]*checkedNode{}
	}
	if g.nodes[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.nodes[key] = append(g.nodes[key], n)
}

// faultsFirst compares two rows.
func faultsFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// apiPort returns the port of the Kubernetes API.
func (c *firewallCheck) apiPort() uint16 {
	return cmp.Or(c.plan.Facts.APIPort, firewall.KubernetesPort)
}

// Package privatelink finds the nodes that are cut off from their cluster's private network. Such a node stays Ready,
// because its kubelet falls back to public addresses, but its pods reach no other node.
//
// A control plane passes a Talos call on to the node's private address. Workers pass no calls on.
package privatelink

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// maxPeers limits the control planes that try a node, and the workers that one control plane tries to prove its own link.
const maxPeers = 3

// UsesPrivateAddress reports whether a node's Kubernetes addresses include the private one of its server.
func UsesPrivateAddress(s fleet.Server, nodeIPs []string) bool {
	return s.Assignment.PrivateIP != "" && slices.Contains(nodeIPs, s.Assignment.PrivateIP)
}

// Check reports for each node, by server ID, whether its link works. The nodes must answer the manager, and use their
// private addresses. It makes one call for each node, and more only after a failure.
func Check(ctx context.Context, r *operation.Runner, c fleet.Cluster, nodes []fleet.Server) map[string]fleet.ProbeResult {
	works := map[string]fleet.ProbeResult{}
	planes := lists.Filter(nodes, isControlPlane)
	for _, from := range planes[:min(len(planes), maxPeers)] {
		targets := lists.Filter(nodes, func(s fleet.Server) bool { return s.ID != from.ID && works[s.ID] != fleet.ProbeYes })
		for i, result := range reach(ctx, r, c, from, targets) {
			if result != fleet.ProbeUnknown {
				works[targets[i].ID] = result
			}
			if result == fleet.ProbeYes {
				works[from.ID] = result
			}
		}
	}
	// If the only control plane reaches none of several workers, its own link is the likely cause.
	isReached := slices.Contains(slices.Collect(maps.Values(works)), fleet.ProbeYes)
	if len(planes) == 1 && len(works) > 1 && !isReached {
		return map[string]fleet.ProbeResult{planes[0].ID: fleet.ProbeNo}
	}
	return works
}

func isControlPlane(s fleet.Server) bool { return s.Assignment.Role == fleet.ControlPlane }

// reach reports for each target whether a control plane reaches it.
func reach(ctx context.Context, r *operation.Runner, c fleet.Cluster, from fleet.Server, targets []fleet.Server) []fleet.ProbeResult {
	if len(targets) == 0 {
		return nil
	}
	node, err := r.ConnectWith(ctx, &c, from)
	if err != nil {
		return nil
	}
	defer node.Close()

	results := make([]fleet.ProbeResult, len(targets))
	calls, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	operation.ForEachParallel(len(targets), func(i int) {
		address, err := netip.ParseAddr(targets[i].Assignment.PrivateIP)
		if err != nil {
			return
		}
		err = probe.RetryMissed(calls, func() error {
			return r.Prober.Query(calls, func(ctx context.Context) error { return node.CallThrough(ctx, address) })
		})
		if err == nil {
			results[i] = fleet.ProbeYes
		} else if calls.Err() == nil {
			results[i] = fleet.ProbeNo
		}
	})

	// A failure says nothing about the link if one of its ends is down or slow.
	answers := func(s fleet.Server) bool { _, err := r.BootID(ctx, s); return err == nil }
	isSourceUp := !slices.Contains(results, fleet.ProbeNo) || answers(from)
	operation.ForEachParallel(len(targets), func(i int) {
		if results[i] == fleet.ProbeNo && (!isSourceUp || !answers(targets[i])) {
			results[i] = fleet.ProbeUnknown
		}
	})
	return results
}

// Network names what connects a server to the private network.
func Network(c fleet.Cluster, s fleet.Server) string {
	switch {
	case s.Provider == fleet.HetznerRobot:
		return "its vSwitch"
	case c.CloudNetwork != "":
		return "network " + c.CloudNetwork
	}
	return "the private network"
}

// Hint says how to repair a server's link.
func Hint(c fleet.Cluster, s fleet.Server) fleet.Advice {
	return fleet.Advicef("check that the server is attached to %s, and that no firewall blocks it: %s. "+
		"A reboot often restores the link: %s",
		Network(c, s), fleet.Command("firewall check", c.Name), fleet.Command("server reboot", s.Ref()))
}

// StepTimeout is the timeout of a step that calls Await. Each peer tries twice.
const StepTimeout = time.Minute

// linkTimeout allows for a vSwitch, which takes minutes to learn a new member.
const linkTimeout = 10 * time.Minute

// Await pauses an install or a reboot until the node's link works, if a peer is up. A node that was cut off before the
// operation only gets a warning, because the operation may be a step of its repair.
func Await(ctx context.Context, r *operation.Runner, run *workflow.Run, s fleet.Server) error {
	if s.Assignment.PrivateIP == "" {
		return nil
	}
	c, err := r.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	peers, err := findPeers(ctx, r, c, s)
	if fleet.KindOf(err) == fleet.Unavailable {
		return r.WaitAtMost("the Kubernetes API to respond", operation.ChildPollInterval, linkTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable})
	}
	if err != nil || len(peers) == 0 {
		return err
	}
	faults, err := r.Store.OpenFaults(ctx, c.ID)
	wasCutOff := func(s fleet.Server) bool {
		return slices.ContainsFunc(faults, func(f fleet.Fault) bool {
			return f.Check == fleet.FaultLink && f.ServerID == s.ID && f.Since.Before(run.Operation().CreatedAt)
		})
	}
	if err != nil || !isCutOff(ctx, r, c, s, slices.DeleteFunc(peers, wasCutOff)) {
		return err
	}

	if wasCutOff(s) {
		run.Warn(ctx, "%s is still cut off from %s", s.Name, Network(c, s))
		run.SetOutcome("Done, still cut off from the private network")
		return nil
	}
	return r.WaitAtMost("node "+s.Hostname()+" to reach the other nodes through "+Network(c, s), operation.ChildPollInterval, linkTimeout).
		WithCause(fleet.Cause{Code: fleet.CodePrivateLink, Address: s.Assignment.PrivateIP}).
		WithHint("%s. When it works: %s", Hint(c, s), operation.RetryCommand(run))
}

// findPeers returns the other Ready nodes on the private network, if s uses that.
func findPeers(ctx context.Context, r *operation.Runner, c fleet.Cluster, s fleet.Server) ([]fleet.Server, error) {
	k, err := r.Kubernetes(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	listed, err := k.Nodes(ctx)
	nodes := lists.KeyBy(listed, func(n kube.Node) string { return n.Name })
	if err != nil || !UsesPrivateAddress(s, nodes[s.Hostname()].IPs) {
		return nil, err
	}
	filter := store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, WithoutFacts: true}
	if !isControlPlane(s) {
		filter.Role = fleet.ControlPlane
	}
	peers, err := r.Store.Servers(ctx, filter)
	return lists.Filter(peers, func(peer fleet.Server) bool {
		n := nodes[peer.Hostname()]
		return peer.ID != s.ID && n.Ready && UsesPrivateAddress(peer, n.IPs)
	}), err
}

func isCutOff(ctx context.Context, r *operation.Runner, c fleet.Cluster, s fleet.Server, peers []fleet.Server) bool {
	peers = peers[:min(len(peers), maxPeers)]
	var results []fleet.ProbeResult
	if isControlPlane(s) {
		results = reach(ctx, r, c, s, peers)
	}
	for _, peer := range peers {
		if !isControlPlane(s) && !slices.Contains(results, fleet.ProbeYes) {
			results = append(results, reach(ctx, r, c, peer, []fleet.Server{s})...)
		}
	}
	return slices.Contains(results, fleet.ProbeNo) && !slices.Contains(results, fleet.ProbeYes)
}

package node

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// checkNoStrayNodes refuses while a machine that is not a member accepts the cluster's credentials. Without the record,
// nobody could log in to it.
func (o *Operations) checkNoStrayNodes(ctx context.Context, c fleet.Cluster) error {
	candidates, err := o.findStrayCandidates(rights.Unscoped(ctx), c)
	if err != nil {
		return err
	}
	runs := make([]bool, len(candidates))
	operation.ForEachParallel(len(candidates), func(i int) {
		s := candidates[i]
		s.Assignment.ClusterID = c.ID
		if o.ProbeTalos(ctx, s).Configured {
			_, err := o.BootID(ctx, s)
			runs[i] = err == nil
		}
	})
	if i := slices.Index(runs, true); i >= 0 {
		return fleet.Errorf(fleet.Refused, "%s still runs as a node of cluster %s, but is not assigned to it", candidates[i].Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("power it off or delete it, and repeat the command. To remove it with the cluster, assign it first: %s",
				fleet.Command("server assign", candidates[i].Ref(), "--cluster", c.Name))
	}
	return ctx.Err()
}

// findStrayCandidates returns the unassigned servers that were nodes, or are named like the cluster's ordered servers,
// or that Kubernetes lists. Kubernetes may also list nodes that have no record.
func (o *Operations) findStrayCandidates(ctx context.Context, c fleet.Cluster) (candidates []fleet.Server, err error) {
	var nodes []kube.Node
	_ = talos.WithProbeTimeout(ctx, func(ctx context.Context) error { // a broken cluster must be removable too
		return o.withKubernetes(ctx, c.ID, func(k *kube.Cluster) (err error) {
			if planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...); len(planes) == 0 {
				return err // another customer may have the endpoint's address by now
			}
			nodes, err = k.Nodes(ctx)
			return err
		})
	})

	servers, err := o.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	for _, s := range servers {
		runsOnServer := func(n kube.Node) bool { return n.Name == s.Hostname() || slices.ContainsFunc(n.IPs, s.HasAddress) }
		mayBeNode := s.WasNode() || strings.HasPrefix(s.Name, c.Name+"-") || slices.ContainsFunc(nodes, runsOnServer)
		if mayBeNode && !s.Assignment.Assigned() && s.MissingAt.IsZero() {
			candidates = append(candidates, s)
		}
		nodes = slices.DeleteFunc(nodes, runsOnServer)
	}
	for _, n := range nodes {
		if n.Ready && len(n.IPs) > 0 {
			candidates = append(candidates, fleet.Server{Name: n.Name, IPv4: n.IPs[0]})
		}
	}
	return candidates, err
}

package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
)

// checkNotInUse refuses to destroy a server that may be in use although the records say otherwise.
func (o *Operations) checkNotInUse(ctx context.Context, req operation.Request, own ownership) error {
	s := req.Server
	if own.ours && !own.gone && !s.Assignment.Assigned() && own.listed.Power != fleet.PowerOff {
		if err := o.checkNoUnrecordedNode(ctx, s); err != nil {
			return err
		}
	}
	if req.Actor != operation.PoolActor || own.gone || o.Prober.Talos(ctx, s).Err != nil || o.IsDeletedAtProvider(ctx, s) {
		return nil
	}
	if hasJoined := s.State == fleet.Ready || s.State == fleet.Unhealthy || own.order.State == fleet.OrderJoined; !hasJoined {
		// A failed install leaves Talos in maintenance mode, or with this cluster's CA.
		if !o.Prober.Talos(ctx, s).Configured || !o.InspectNode(ctx, &req.Cluster, s).OtherCluster {
			return nil
		}
	}
	return fleet.Errorf(fleet.Refused, "server %s is not deleted automatically: its Talos port presents a TLS certificate", s.Name).
		WithHint("check what runs on it. To delete it anyway: %s", fleet.Command("server destroy", s.Ref()))
}

// checkNoUnrecordedNode refuses an unassigned server that runs as a node, as after a restore. Deleting it would skip the
// drain and the cluster's approval.
func (o *Operations) checkNoUnrecordedNode(ctx context.Context, s fleet.Server) error {
	ctx = rights.Unscoped(ctx)
	clusters, err := o.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	isConfigured, isNode := o.Prober.Talos(ctx, s).Configured, make([]bool, len(clusters))
	operation.ForEachParallel(len(clusters), func(i int) {
		if isNode[i] = o.isReadyIn(ctx, clusters[i], s); !isNode[i] && isConfigured {
			_, err := o.IdentifyNode(ctx, &clusters[i], s)
			isNode[i] = err == nil
		}
	})
	i := slices.Index(isNode, true)
	if i < 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "server %s is not deleted: it is a running node of cluster %s", s.Name, clusters[i].Name).
		WithHint("adopt it: %s. You can then drain and delete it: %s",
			fleet.Command("server adopt", s.Ref(), "--cluster", clusters[i].Name), fleet.Command("server destroy", s.Ref()))
}

// isReadyIn reports whether a cluster has a Ready node with the server's address.
func (o *Operations) isReadyIn(ctx context.Context, c fleet.Cluster, s fleet.Server) bool {
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Query)
	defer cancel()
	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return false
	}
	defer k.Close()
	nodes, _ := k.Nodes(ctx) // one unreachable cluster must not block all deletions
	for _, n := range nodes {
		if n.Ready && slices.ContainsFunc(n.IPs, s.HasAddress) {
			return true
		}
	}
	return false
}

package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
)

// checkNotInUse refuses to destroy a server that may be in use although the records say otherwise.
func (o *Operations) checkNotInUse(ctx context.Context, req operation.Request, own teardown.Ownership) error {
	s := req.Server
	if own.Ours && !own.Gone && !s.Assignment.Assigned() && own.Listed.Power != fleet.PowerOff {
		if err := o.checkNoUnrecordedNode(ctx, s, isDeclaredLost(req)); err != nil {
			return err
		}
	}
	if req.Actor != operation.PoolActor || own.Gone || o.Prober.Talos(ctx, s).Err != nil || o.IsDeletedAtProvider(ctx, s) {
		return nil
	}
	if hasJoined := s.State == fleet.Ready || s.State == fleet.Unhealthy || own.Order.State == fleet.OrderJoined; !hasJoined {
		// A failed install leaves Talos in maintenance mode, or with this cluster's CA.
		if !o.Prober.Talos(ctx, s).Configured || !o.InspectNode(ctx, &req.Cluster, s).OtherCluster {
			return nil
		}
	}
	return fleet.Errorf(fleet.Refused, "server %s is not deleted automatically: its Talos port presents a TLS certificate", s.Name).
		WithHint("check what runs on it. To delete it anyway: %s", fleet.Command("server destroy", s.Ref()))
}

// checkNoUnrecordedNode refuses an unassigned server that runs as a node, as after a restore. Deleting it would skip the
// drain and the cluster's approval. A server that may be one must be declared lost.
func (o *Operations) checkNoUnrecordedNode(ctx context.Context, s fleet.Server, isLost bool) error {
	ctx = rights.Unscoped(ctx)
	clusters, err := o.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	runs, isNode := operation.RunsConfiguredTalos(ctx, o.Runner, s), make([]fleet.ProbeResult, len(clusters))
	if runs == fleet.ProbeNo {
		return nil
	}
	operation.ForEachParallel(len(clusters), func(i int) { isNode[i] = o.isNodeOf(ctx, clusters[i], s, runs) })

	if i := slices.Index(isNode, fleet.ProbeYes); i >= 0 {
		return fleet.Errorf(fleet.Refused, "server %s is not deleted: it is a running node of cluster %s", s.Name, clusters[i].Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("adopt it: %s. You can then drain and delete it: %s",
				fleet.Command("server adopt", s.Ref(), "--cluster", clusters[i].Name), fleet.Command("server destroy", s.Ref()))
	}
	if isUnknown := runs == fleet.ProbeUnknown || slices.Contains(isNode, fleet.ProbeUnknown); isUnknown && !isLost {
		return fleet.Errorf(fleet.Refused, "server %s is not deleted: it is on but does not answer, so it may be a running node", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
			WithHint("check whether a firewall blocks the manager. If nothing needs the server: %s",
				fleet.Command("server destroy", s.Ref(), "--lost"))
	}
	return nil
}

// isNodeOf asks the cluster, and then the server if it runs a configured Talos.
func (o *Operations) isNodeOf(ctx context.Context, c fleet.Cluster, s fleet.Server, runs fleet.ProbeResult) fleet.ProbeResult {
	listed := operation.IsReadyIn(ctx, o.Runner, c, s)
	if listed == fleet.ProbeYes || runs != fleet.ProbeYes {
		return listed
	}
	_, err := o.IdentifyNode(ctx, &c, s)
	return operation.ResultOfLogin(err)
}

package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// checkNotInUse refuses to destroy a server that may be in use although the records say otherwise.
func (o *Operations) checkNotInUse(ctx context.Context, req operation.Request, own ownership) error {
	s := req.Server
	if req.Actor != operation.PoolActor || own.gone || !o.PresentsCertificate(ctx, s) || o.IsDeletedAtProvider(ctx, s) {
		return nil
	}
	if hasJoined := s.State == fleet.Ready || s.State == fleet.Unhealthy || own.order.State == fleet.OrderJoined; !hasJoined {
		// A failed install leaves Talos in maintenance mode, or with this cluster's CA.
		if !o.ProbeTalos(ctx, s).Configured || !o.InspectNode(ctx, &req.Cluster, s).OtherCluster {
			return nil
		}
	}
	return fleet.Errorf(fleet.Refused, "server %s is not deleted automatically: its Talos port presents a TLS certificate", s.Name).
		WithHint("check what runs on it. To delete it anyway: %s", fleet.Command("server destroy", s.Ref()))
}

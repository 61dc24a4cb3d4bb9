package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
)

func (a *api) listCosts(ctx context.Context, _ *empty) (*body[client.Costs], error) {
	return respond(a.Manager.Costs(ctx))
}

func (a *api) showClusterCost(ctx context.Context, in *ByRef) (*body[client.ClusterCost], error) {
	id, err := a.clusterID(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	costs, err := a.Manager.Costs(ctx)
	return respond(costs.Of(id), err)
}

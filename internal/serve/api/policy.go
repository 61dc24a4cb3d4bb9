package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
)

func (a *api) policyRoutes(h huma.API) {
	addRoute(a, h, "show-policy", "GET /clusters/{ref}/policy", "Show the upgrade policy of a cluster and its next action", a.showPolicy)
	addRoute(a, h, "set-policy", "PUT /clusters/{ref}/policy", "Set the upgrade policy of a cluster", a.setPolicy)
}

func (a *api) showPolicy(ctx context.Context, in *ByRef) (*body[client.PolicyState], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	p, err := a.store.Policy(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	if err != nil {
		return nil, err
	}
	out := client.PolicyState{Policy: manage.PolicySettings(p)}
	out.CanaryCluster = n[p.CanaryCluster]
	next, err := policy.LoadStatus(ctx, a.Operations, c, p)
	if err != nil {
		next.Summary = "Currently unknown: " + err.Error()
	}
	out.Next, out.Stopped, out.Operation = next.Summary, next.Stopped, next.OperationID
	return respond(out, ctx.Err())
}

func (a *api) setPolicy(ctx context.Context, in *struct {
	ByRef
	Body client.Policy
},
) (*body[client.PolicyState], error) {
	if _, err := a.Manager.SetPolicy(ctx, access.Actor(ctx), in.Ref, in.Body); err != nil {
		return nil, err
	}
	return a.showPolicy(ctx, &in.ByRef)
}

package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

func (a *api) gateRoutes(h huma.API) {
	addRoute(a, h, "list-gates", "GET /clusters/{ref}/gates", "List the gates that a rollout checks between nodes", a.listGates)
	addRoute(a, h, "set-gate", "PUT /clusters/{ref}/gates/{name}", "Create or replace a gate of a cluster", a.setGate)
	addRoute(a, h, "remove-gate", "DELETE /clusters/{ref}/gates/{name}", "Remove a gate", a.removeGate)
	addRoute(a, h, "test-gates", "POST /clusters/{ref}/gates/test", "Evaluate the gates of a cluster now", a.testGates)
}

// ByGate names a gate of a cluster in a path.
type ByGate struct {
	ByRef
	Name string `path:"name"`
}

func (a *api) listGates(ctx context.Context, in *ByRef) (*body[client.List[client.Gate]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.store.Gates(ctx, c.ID)
	return respond(toList(all, toGate), err)
}

func (a *api) setGate(ctx context.Context, in *struct {
	ByGate
	Body client.NewGate
},
) (*body[client.Gate], error) {
	g, err := manage.NewGate(in.Name, in.Body)
	if err != nil {
		return nil, err
	}
	g, err = a.Manager.SetGate(ctx, access.Actor(ctx), in.Ref, g)
	return respond(toGate(g), err)
}

func (a *api) removeGate(ctx context.Context, in *ByGate) (*empty, error) {
	return nil, a.Manager.RemoveGate(ctx, access.Actor(ctx), in.Ref, in.Name)
}

func (a *api) testGates(ctx context.Context, in *ByRef) (*body[client.List[client.GateSeen]], error) {
	results, err := a.rollouts.TestGates(ctx, in.Ref)
	return respond(toList(results, func(s rollout.GateResult) client.GateSeen {
		return client.GateSeen{Name: s.Gate.Name, Yes: s.Passed, Saw: s.Detail}
	}), err)
}

func toGate(g fleet.Gate) client.Gate {
	out := client.Gate{
		Name: g.Name, Check: string(g.Check), Kind: g.Kind, Namespace: g.Namespace, Object: g.Object, Selector: g.Selector, Expression: g.Expression,
		URL: g.URL, Status: g.Status, For: g.StableFor.String(), Within: g.Timeout.String(),
	}
	if g.Check != "" {
		out.Says = g.Description()
	}
	return out
}

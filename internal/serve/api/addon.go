package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) addonRoutes(h huma.API) {
	addRoute(a, h, "list-addons", "GET /clusters/{ref}/addons", "List installed and available add-ons", a.listAddons)
	addRoute(a, h, "preview-addon", "POST /clusters/{ref}/addons/{name}/preview",
		"Preview an add-on change", a.previewAddon)
	addRoute(a, h, "change-addon", "POST /clusters/{ref}/addons/{name}",
		"Install, upgrade, remove or detach an add-on", a.changeAddon)
}

type addonRequest struct {
	ByRef
	Name string `path:"name"`
	Body client.AddonChange
}

func (a *api) listAddons(ctx context.Context, in *ByRef) (*body[client.List[client.Addon]], error) {
	all, err := a.Manager.Addons(ctx, in.Ref)
	return respond(toList(all, func(a client.Addon) client.Addon { return a }), err)
}

func (a *api) previewAddon(ctx context.Context, in *addonRequest) (*body[client.AddonPlan], error) {
	return respond(a.Manager.PlanAddon(ctx, in.Ref, in.Name, in.Body))
}

func (a *api) changeAddon(ctx context.Context, in *addonRequest) (*body[client.AddonPlan], error) {
	plan, op, err := a.Manager.ChangeAddon(ctx, access.Actor(ctx), in.Ref, in.Name, in.Body)
	if op.ID == "" {
		return respond(plan, err)
	}
	started, err := a.operationResponse(ctx, op, err)
	if err != nil {
		return nil, err
	}
	plan.Operation = &started.Body
	return respond(plan, nil)
}

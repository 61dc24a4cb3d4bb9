package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) acceptRoutes(h huma.API) {
	addRoute(a, h, "accept-running", "POST /servers/{ref}/accept", "Save a node's config drift as a patch", a.acceptHandler(false))
	addRoute(a, h, "preview-accept-running", "POST /servers/{ref}/accept/preview", "Preview the patch that would save a node's config drift", a.acceptHandler(true))
}

type acceptInput struct {
	ByRef
	Body client.Accept
}

func (a *api) acceptHandler(dryRun bool) func(context.Context, *acceptInput) (*body[client.Accepted], error) {
	return func(ctx context.Context, in *acceptInput) (*body[client.Accepted], error) {
		result, err := a.Manager.Accept(ctx, access.Actor(ctx), in.Ref, a.Operations.SettledConfig, manage.AcceptOptions{Scope: fleet.Scope(in.Body.Layer), DryRun: dryRun})
		if err != nil {
			return nil, err
		}
		return respond(client.Accepted{
			Server: client.Ref{ID: result.Server.ID, Name: result.Server.Name}, Patches: lists.Map(result.Patches, toPatch), Settings: append([]string{}, result.Accepted...), Left: result.Skipped,
			Layers: lists.Map(result.Layers, func(l manage.AcceptedLayer) client.AcceptedLayer {
				return client.AcceptedLayer{LayerRef: client.LayerRef{Scope: string(l.Scope), Owner: l.Owner, Role: string(l.Role)}, Nodes: l.Nodes}
			}),
		}, nil)
	}
}

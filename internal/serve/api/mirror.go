package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (a *api) mirrorRoutes(h huma.API) {
	addRoute(a, h, "show-mirror", "GET /mirror", "Show the registry cache and the images it served", a.showMirror)
}

func (a *api) showMirror(context.Context, *empty) (*body[client.MirrorStatus], error) {
	if a.Mirror == nil {
		return nil, fleet.Errorf(fleet.Conflict, "the registry cache is disabled").WithHint("start the manager with mirror-listen (MIRROR_LISTEN), like :5000")
	}
	return respond(a.Mirror.Status(), nil)
}

package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (a *api) mirrorRoutes(h huma.API) {
	addRoute(a, h, "show-mirror", "GET /mirror", "Show which images of registries nodes got from the manager", a.showMirror)
}

func (a *api) showMirror(context.Context, *empty) (*body[client.MirrorStatus], error) {
	if a.Mirror == nil {
		return nil, fleet.Errorf(fleet.Conflict, "this manager gives no images of registries").WithHint("start it with the setting mirror-listen (MIRROR_LISTEN), like :5000")
	}
	return respond(a.Mirror.Status(), nil)
}

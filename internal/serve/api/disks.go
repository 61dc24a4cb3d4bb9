package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) diskRoutes(h huma.API) {
	addRoute(a, h, "open-disks", "POST /servers/{ref}/disk-window", "Allow a server to unlock its encrypted disks from any address for a limited time", a.allowDiskUnlock)
}

func (a *api) allowDiskUnlock(ctx context.Context, in *struct {
	ByRef
	Body struct {
		Lasts string `json:"lasts" doc:"duration, such as 1h"`
	}
},
) (*body[client.DiskWindow], error) {
	duration, err := fleet.ParseDuration(in.Body.Lasts)
	if err != nil {
		return nil, err
	}
	until, err := a.Manager.AllowDiskUnlock(ctx, access.Actor(ctx), in.Ref, duration)
	return respond(client.DiskWindow{Until: until}, err)
}

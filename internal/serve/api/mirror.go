package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
)

func (a *api) mirrorRoutes(h huma.API) {
	addRoute(a, h, "show-mirror", "GET /mirror", "Show which images of registries nodes got from the manager", a.showMirror)
}

func (a *api) showMirror(context.Context, *empty) (*body[client.MirrorStatus], error) {
	if a.Mirror == nil {
		return nil, fleet.Errorf(fleet.Conflict, "this manager gives no images of registries").WithHint("start it with the setting mirror-listen (MIRROR_LISTEN), like :5000")
	}
	s := a.Mirror.Status()
	return &body[client.MirrorStatus]{client.MirrorStatus{
		Bytes: s.Bytes, MaxBytes: s.MaxBytes, Given: s.ServedBytes, Fetched: s.FetchedBytes,
		Registries: toList(s.Registries, func(r mirror.Registry) client.MirrorRegistry { return client.MirrorRegistry(r) }).Items,
		Images: toList(s.Images, func(i mirror.ImageStatus) client.MirrorImage {
			return client.MirrorImage{Name: i.Name, Tags: i.Tags, Given: i.ServedBytes, Fetched: i.FetchedBytes, Last: i.LastRequest, Lacked: i.Failure, LackedAt: i.FailedAt}
		}).Items,
		Strangers: toList(s.RejectedClients, func(x mirror.RejectedClient) client.MirrorStranger {
			return client.MirrorStranger{Address: x.Address.String(), Requests: x.Requests, Last: x.Last}
		}).Items,
	}}, nil
}

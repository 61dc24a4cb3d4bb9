package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) sealKeyRoutes(h huma.API) {
	addRoute(a, h, "change-seal-key", "POST /seal-key", "Re-encrypt all secrets in the database with a new key", a.changeSealKey)
}

func (a *api) changeSealKey(ctx context.Context, _ *empty) (*body[client.SealKey], error) {
	return respond(a.RotateSealKey(ctx, access.Actor(ctx)))
}

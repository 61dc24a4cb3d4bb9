package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
)

func (a *api) findForeignNodes(ctx context.Context, _ *struct{}) (*body[client.List[client.Ref]], error) {
	nodes, err := a.Operations.FindForeignNodes(ctx)
	return respond(toList(nodes, toServerRef), err)
}

package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/operation/install"
)

func (a *api) findForeignNodes(ctx context.Context, _ *struct{}) (*body[client.List[client.ForeignNode]], error) {
	nodes, err := a.InstallOps.FindForeignNodes(ctx)
	return respond(toList(nodes, func(n install.ForeignNode) client.ForeignNode {
		return client.ForeignNode{Server: toServerRef(n.Server), Silent: n.Silent}
	}), err)
}

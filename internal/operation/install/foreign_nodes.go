package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// FindForeignNodes returns the unassigned servers where a configured Talos answers. They look free in the records, but are nodes
// of somebody else's cluster.
func (o *Operations) FindForeignNodes(ctx context.Context) (nodes []fleet.Server, err error) {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{Unassigned: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	configured := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		configured[i] = servers[i].Address() != "" && o.ProbeTalos(ctx, servers[i]).Configured
	})

	for i, s := range servers {
		if configured[i] {
			nodes = append(nodes, s)
		}
	}
	return nodes, ctx.Err()
}

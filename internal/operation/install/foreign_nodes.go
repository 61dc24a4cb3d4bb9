package install

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ForeignNode is a server that is no node in the records, but is or may be a node of somebody else's cluster.
type ForeignNode struct {
	Server fleet.Server
	Silent bool // its Talos port neither answers nor refuses, so nothing is known
}

// FindForeignNodes returns the unassigned or uninstalled servers where a configured Talos answers, or may be hidden.
func (o *Operations) FindForeignNodes(ctx context.Context) (nodes []ForeignNode, err error) {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	servers = slices.DeleteFunc(servers, func(s fleet.Server) bool {
		return s.Address() == "" || s.Assignment.Assigned() && s.State != fleet.Known
	})
	probes := make([]probe.Handshake, len(servers))
	operation.ForEachParallel(len(servers), func(i int) { probes[i] = o.Prober.Talos(ctx, servers[i]) })

	for i, p := range probes {
		if silent := p.Err != nil && !errors.Is(p.Err, syscall.ECONNREFUSED); silent || p.Configured {
			nodes = append(nodes, ForeignNode{servers[i], silent})
		}
	}
	return nodes, ctx.Err()
}

package cluster

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// word is what a control plane says of its etcd.
type word struct {
	server fleet.Server
	etcd   talos.Service
	err    error
}

// awaitsData says that an etcd without data waits for its bootstrap, or has given that up: Talos takes the call in both cases.
func awaitsData(s talos.Service) bool {
	return s.State == "Preparing" || s.State == "Failed" && !s.Data
}

// askAll asks control planes at the same time: five that are switched off would take longer than a step may, one
// after the other.
func (o *Operations) askAll(ctx context.Context, cluster *fleet.Cluster, planes []fleet.Server) []word {
	words := make([]word, len(planes))
	var wg sync.WaitGroup
	for i, s := range planes {
		wg.Go(func() {
			words[i].server = s
			words[i].etcd, words[i].err = o.Etcd.Service(ctx, cluster, s)
		})
	}
	wg.Wait()
	return words
}

// workers lists the workers of a cluster that run as nodes.
func (o *Operations) workers(ctx context.Context, cluster fleet.Cluster) ([]fleet.Server, error) {
	return o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, Role: fleet.Worker, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
}

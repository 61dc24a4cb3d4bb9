package cluster

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// etcdReport is the state of one control plane's etcd service, or the error from querying it.
type etcdReport struct {
	server fleet.Server
	etcd   talos.Service
	err    error
}

// isAwaitingBootstrap reports whether an etcd without data waits for its bootstrap or has given up waiting. Talos accepts the
// call in both cases.
func isAwaitingBootstrap(s talos.Service) bool {
	return s.State == "Preparing" || s.State == "Failed" && !s.HasData
}

// queryEtcdServices queries the control planes in parallel. In sequence, five that are off would exceed the step's timeout.
func (o *Operations) queryEtcdServices(ctx context.Context, cluster *fleet.Cluster, planes []fleet.Server) []etcdReport {
	reports := make([]etcdReport, len(planes))
	var wg panics.WaitGroup
	for i, s := range planes {
		wg.Go(func() {
			reports[i].server = s
			reports[i].etcd, reports[i].err = o.Etcd.Service(ctx, cluster, s)
		})
	}
	wg.Wait()
	return reports
}

// listWorkers lists the cluster's workers that run as nodes.
func (o *Operations) listWorkers(ctx context.Context, cluster fleet.Cluster) ([]fleet.Server, error) {
	return o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, Role: fleet.Worker, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
}

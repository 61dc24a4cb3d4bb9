package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// Workloads reads what runs in clusters. It implements cloudproject.Workloads.
type Workloads struct{ Runner *Runner }

var _ cloudproject.Workloads = Workloads{}

// DrainSnapshot reads the state that assesses the stop of any node. It is empty if the cluster was never bootstrapped.
func (w Workloads) DrainSnapshot(ctx context.Context, c fleet.Cluster) (*kube.DrainSnapshot, error) {
	if c.BootstrappedAt.IsZero() {
		return &kube.DrainSnapshot{}, nil
	}
	k, err := w.Runner.Kubernetes(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.DrainSnapshot(ctx)
}

// CloudResources returns the Cloud volumes and load balancers that a cluster's objects name. It gives up quickly, so that
// a cluster that is down does not use up the time of a step in another.
func (w Workloads) CloudResources(ctx context.Context, c fleet.Cluster) (found kube.CloudResources, err error) {
	err = probe.RetryMissed(ctx, func() error {
		return QueryKubernetes(ctx, w.Runner, c.ID, func(ctx context.Context, k *kube.Cluster) (err error) {
			found, err = k.CloudResources(ctx)
			return err
		})
	})
	return found, err
}

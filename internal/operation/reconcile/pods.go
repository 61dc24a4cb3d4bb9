package reconcile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	podListInterval = 3 * time.Minute
	podListLifetime = 10 * time.Minute
	pendingGrace    = 5 * time.Minute // pods are briefly Pending in every rollout
)

// ListPods stores the pods and capacity warnings of each cluster whose list is due.
func (r *Reconciler) ListPods(ctx context.Context) error {
	if r.Store.SamplingDisabled() {
		return nil
	}
	if held, err := r.acquireSamplingLease(ctx); !held {
		return err
	}
	clusters, clustersErr := r.Store.ClusterHealths(ctx, "")
	last, listsErr := r.Store.PodLists(ctx)
	if err := errors.Join(clustersErr, listsErr); err != nil {
		return err
	}

	errs := make([]error, len(clusters))
	var wg panics.WaitGroup
	for i, c := range clusters {
		isDue := r.Now().Sub(last[c.ID].ListedAt) >= r.Operations.Paced(podListInterval)
		if !isDue || c.BootstrappedAt.IsZero() || c.Health.API.Failing() {
			continue
		}
		endTurn := r.takeTurn(ctx)
		wg.Go(func() {
			defer endTurn()
			if err := r.listClusterPods(ctx, c, last[c.ID]); err != nil {
				errs[i] = fmt.Errorf("cluster %s: %w", c.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *Reconciler) listClusterPods(ctx context.Context, c fleet.Cluster, last fleet.PodList) error {
	ctx, cancel := context.WithTimeout(ctx, podListInterval)
	defer cancel()
	servers, err := r.Store.Servers(ctx, store.ServerFilter{
		ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true, States: []fleet.State{fleet.Ready, fleet.Unhealthy},
	})
	if err != nil || len(servers) == 0 {
		return err
	}
	k, err := r.Operations.Kubernetes(ctx, c.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	pods, err := k.ListPods(ctx, r.Now().Add(-r.Operations.Paced(pendingGrace)))
	if err != nil {
		return err
	}

	list := fleet.PodList{ClusterID: c.ID, ListedAt: r.Now(), Nodes: map[string]fleet.NodePods{}}
	list.ExpiresAt = list.ListedAt.Add(max(r.Operations.Paced(podListLifetime), time.Minute))
	check := capacityCheck{Reconciler: r, cluster: c, last: last, pods: pods}
	for _, s := range servers {
		if n, ok := pods.NodePods(s.Hostname()); ok {
			list.Nodes[s.ID], check.servers = n, append(check.servers, s)
		}
	}
	if list.Warnings, err = check.warnings(ctx); err != nil {
		return err
	}
	return r.Store.SavePodList(ctx, list)
}

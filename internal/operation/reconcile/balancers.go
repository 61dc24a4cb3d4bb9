package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
)

// KeepBalancers keeps the targets of each cluster's load balancer to its healthy control planes.
func (r *Reconciler) KeepBalancers(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(clusters))
	var wg panics.WaitGroup
	for i, c := range clusters {
		if c.LoadBalancer == "" {
			continue
		}
		wg.Go(func() { // a silent cluster must not delay the others
			if err := balancer.Keep(ctx, r.Operations, c.ID); err != nil && fleet.KindOf(err) != fleet.Conflict {
				errs[i] = fmt.Errorf("cluster %s: %w", c.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

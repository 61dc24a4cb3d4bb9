package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
)

// StartDueUpgrades starts the upgrades and applies that are due under the clusters' policies.
func (r *Reconciler) StartDueUpgrades(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range clusters {
		if c.BootstrappedAt.IsZero() {
			continue
		}
		if err := policy.Run(ctx, r.Operations, c); err != nil {
			errs = append(errs, fleet.Errorf(fleet.KindOf(err), "policy of cluster %s: %w", c.Name, err))
		}
	}
	return errors.Join(errs...)
}

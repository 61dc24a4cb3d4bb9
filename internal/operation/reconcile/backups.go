package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// StartDueBackups starts the backups that are due under the clusters' plans.
func (r *Reconciler) StartDueBackups(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range clusters {
		if err := r.Operations.StartBackupIfDue(ctx, c); err != nil && fleet.KindOf(err) != fleet.Conflict { // another replica was faster
			errs = append(errs, fleet.Errorf(fleet.KindOf(err), "backup of cluster %s: %w", c.Name, err))
		}
	}
	return errors.Join(errs...)
}

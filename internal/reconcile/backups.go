package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BackUp begins the backups that are due by the plans of clusters.
func (r *Reconciler) BackUp(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var problems []error
	for _, c := range clusters {
		if err := r.Operations.StartBackupIfDue(ctx, c); err != nil && fleet.KindOf(err) != fleet.Conflict { // another replica was faster
			problems = append(problems, fleet.Errorf(fleet.KindOf(err), "backup of cluster %s: %w", c.Name, err))
		}
	}
	return errors.Join(problems...)
}

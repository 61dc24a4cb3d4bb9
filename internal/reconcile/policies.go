package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KeepCurrent has the policies of all clusters do what is due.
func (r *Reconciler) KeepCurrent(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var problems []error
	for _, c := range clusters {
		if c.BootstrappedAt.IsZero() {
			continue
		}
		if err := r.Operations.RunPolicy(ctx, c); err != nil {
			problems = append(problems, fleet.Errorf(fleet.KindOf(err), "policy of cluster %s: %w", c.Name, err))
		}
	}
	return errors.Join(problems...)
}

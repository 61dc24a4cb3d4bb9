package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
)

// CompareOrders compares the servers of each Cloud project with the manager's orders. It deletes no server.
func (r *Reconciler) CompareOrders(ctx context.Context) error {
	accounts, err := r.Store.Accounts(ctx)
	errs := []error{err}
	for _, a := range accounts {
		if a.Provider != fleet.HetznerCloud {
			continue
		}
		p, err := cloudproject.Open(ctx, r.Store, r.Drivers, a.ID)
		if err == nil {
			err = p.Reconcile(ctx, r.Now())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("account %s: %w", a.Name, err))
		}
	}
	return errors.Join(errs...)
}

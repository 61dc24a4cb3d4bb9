package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KeepFirewalls measures the manager's address, and starts an update of each firewall that no longer fits its cluster.
func (r *Reconciler) KeepFirewalls(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	firewalls, err := r.Store.Firewalls(ctx)
	if err != nil {
		return err
	}

	errs := []error{r.Firewalls.KeepProviderFirewalls(ctx)}
	for _, c := range clusters {
		var err error
		if i := slices.IndexFunc(firewalls, func(f fleet.Firewall) bool { return f.ClusterID == c.ID }); i >= 0 {
			err = r.keepFirewall(ctx, c, firewalls[i])
		} else if !c.BootstrappedAt.IsZero() {
			err = r.Firewalls.MeasureManager(ctx, c)
		}
		if err != nil {
			errs = append(errs, fleet.Errorf(fleet.KindOf(err), "firewall of cluster %s: %w", c.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (r *Reconciler) keepFirewall(ctx context.Context, c fleet.Cluster, record fleet.Firewall) error {
	if err := r.Store.CheckNotBeingDestroyed(ctx, c.ID); fleet.KindOf(err) == fleet.Conflict {
		return nil
	}
	measureErr := r.Firewalls.MeasureManager(ctx, c)
	if record.Settings.On {
		if network, err := r.Firewalls.ObserveClusterNetwork(ctx, c, record); err == nil { // the health check reports a silent API
			if err := r.Store.SetClusterNetwork(ctx, c.ID, network); err != nil {
				return err
			}
		}
	}
	return errors.Join(measureErr, r.Firewalls.Keep(ctx, record))
}

package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// clearLostRecords clears the lost record of servers that are proper nodes again: after renew-etcd, adoption, or an install by
// an earlier release.
func (r *Reconciler) clearLostRecords(ctx context.Context, c fleet.Cluster, servers []fleet.Server, members etcd.View) error {
	var errs []error
	for _, s := range servers {
		elsewhere := s.Lost.ClusterID != c.ID || s.Assignment.Role == fleet.Worker
		if s.IsLost() && (members.IsConfirmedMember(s) || elsewhere && s.State == fleet.Ready) {
			errs = append(errs, r.Store.SetLost(ctx, s.ID, fleet.LostRecord{}))
		}
	}
	return errors.Join(errs...)
}

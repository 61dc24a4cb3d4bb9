package reconcile

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// clearLosses takes back the loss of servers that are proper nodes again, however they came to be: by renew-etcd, by adoption, or by
// an install of an earlier release.
func (r *Reconciler) clearLosses(ctx context.Context, c fleet.Cluster, servers []fleet.Server, members etcd.View) error {
	var problems []error
	for _, s := range servers {
		elsewhere := s.Lost.ClusterID != c.ID || s.Assignment.Role == fleet.Worker
		if s.IsLost() && (members.IsConfirmedMember(s) || elsewhere && s.State == fleet.Ready) {
			problems = append(problems, r.Store.SetLost(ctx, s.ID, fleet.LostRecord{}))
		}
	}
	return errors.Join(problems...)
}

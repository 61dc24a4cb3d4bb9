package reconcile

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
)

// rolesInterval is how long a role or binding can be missing, for example after etcd was restored.
const rolesInterval = 10 * time.Minute

// applyRoles keeps the roles and bindings that give people their rights in Kubernetes.
func (r *Reconciler) applyRoles(ctx context.Context, k *kube.Cluster, clusterID string) error {
	if at, ok := r.rolesAppliedAt.Load(clusterID); ok && fleet.Elapsed(r.Now(), at.(time.Time)) < rolesInterval {
		return nil
	}
	if err := k.ApplyRoles(ctx); err != nil {
		return err
	}
	r.rolesAppliedAt.Store(clusterID, r.Now())
	return nil
}

package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

const (
	// rolesInterval is how long a role or binding can be missing, for example after etcd was restored.
	rolesInterval = 10 * time.Minute
	// firstRolesTimeout is how long a cluster whose API is down can delay one certificate.
	firstRolesTimeout = probe.Limit(5 * time.Second)
)

// KeepRoles applies the roles and bindings that give people their rights in Kubernetes, unless it has done so recently.
func (r *Runner) KeepRoles(ctx context.Context, k *kube.Cluster, clusterID string) error {
	if at, ok := r.rolesAppliedAt.Load(clusterID); ok && fleet.Elapsed(r.Now(), at.(time.Time)) < rolesInterval {
		return nil
	}
	if err := k.ApplyRoles(ctx); err != nil {
		return err
	}
	r.rolesAppliedAt.Store(clusterID, r.Now())
	return nil
}

// PrepareRoles applies the roles to a cluster that is so new that the periodic check has not. It tries once, and leaves a failure to
// that check.
func (r *Runner) PrepareRoles(ctx context.Context, cluster fleet.Cluster) {
	if cluster.BootstrappedAt.IsZero() {
		return
	}
	if _, tried := r.rolesAppliedAt.LoadOrStore(cluster.ID, time.Time{}); tried {
		return
	}

	ctx, cancel := r.Prober.WithTimeout(ctx, firstRolesTimeout)
	defer cancel()
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err == nil {
		defer k.Close()
		err = r.KeepRoles(ctx, k, cluster.ID)
	}
	if err != nil {
		r.Log.Warn("apply roles", "cluster", cluster.Name, "error", err)
	}
}

// BindRights gives rights to their group in a cluster's Kubernetes.
func (r *Runner) BindRights(ctx context.Context, clusterID string, rights fleet.KubernetesRights) error {
	k, err := r.Kubernetes(ctx, clusterID)
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "the manager must create RBAC bindings in Kubernetes, but %w", err).WithHint("try again once the cluster is running")
	}
	defer k.Close()
	return k.BindRights(ctx, rights)
}

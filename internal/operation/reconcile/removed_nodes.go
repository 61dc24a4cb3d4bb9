package reconcile

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// deleteRestoredNodes deletes nodes that we removed from a cluster and that an etcd snapshot has brought back. It keeps a node
// while it is Ready, or while a server of the cluster has its name.
func (r *Reconciler) deleteRestoredNodes(ctx context.Context, c fleet.Cluster, k *kube.Cluster, nodes []kube.Node, servers []fleet.Server) error {
	for _, n := range nodes {
		owns := func(s fleet.Server) bool { return s.Hostname() == n.Name && s.State != fleet.Known }
		if n.Ready || slices.ContainsFunc(servers, owns) {
			continue
		}
		removed, err := r.Operations.HasNodeLeft(ctx, c.ID, n)
		if err != nil {
			return err
		}
		if !removed {
			continue
		}

		all, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true}) // an install may have begun
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, owns) {
			continue
		}
		if err := k.DeleteNode(ctx, n.Name); err != nil {
			return err
		}
		text := "node " + n.Name + " had left " + c.Name + " but reappeared in Kubernetes, and was deleted"
		if err := r.Store.Audit(ctx, "talos-manager", "node.delete", "cluster", c.ID, text); err != nil {
			return err
		}
	}
	return nil
}

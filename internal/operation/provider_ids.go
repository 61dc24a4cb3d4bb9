package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SetProviderIDs gives nodes the provider IDs and labels that Hetzner's add-ons need. An ID can never be changed, so
// it does nothing in a cluster that never had such an add-on. A detached one still needs the IDs of new nodes.
func (r *Runner) SetProviderIDs(ctx context.Context, k *kube.Cluster, clusterID string, nodes ...kube.Node) error {
	accountID, err := r.addonAccount(ctx, clusterID)
	if err != nil || accountID == "" {
		return err
	}
	filter := store.ServerFilter{ClusterID: clusterID, States: fleet.NodeStates, WithoutFacts: true}
	servers, err := r.Store.Servers(ctx, filter)
	if err != nil {
		return err
	}

	byName := lists.KeyBy(nodes, func(n kube.Node) string { return n.Name })
	var errs []error
	for _, s := range servers {
		// Hetzner refuses a target from another project, and the cloud controller then skips the remaining ones.
		canBeTarget := s.Provider == fleet.HetznerRobot || s.AccountID == accountID
		if n, hasNode := byName[s.Hostname()]; hasNode && canBeTarget && !s.IsLost() {
			errs = append(errs, k.SetProviderID(ctx, n, s))
		}
	}
	return errors.Join(errs...)
}

// addonAccount returns the account whose token the cluster's add-ons hold, or else once held, or "".
func (r *Runner) addonAccount(ctx context.Context, clusterID string) (string, error) {
	addons, err := r.Store.AllAddons(ctx, clusterID)
	addons = slices.DeleteFunc(addons, func(a fleet.Addon) bool { return a.AccountID == "" })
	if err != nil || len(addons) == 0 {
		return "", err
	}
	if i := slices.IndexFunc(addons, fleet.Addon.IsManaged); i >= 0 {
		return addons[i].AccountID, nil
	}
	return addons[0].AccountID, nil
}

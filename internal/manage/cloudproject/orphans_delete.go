package cloudproject

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// isLeftByCluster reports whether a resource is one that the manager may delete once it is orphaned.
func (p *Project) isLeftByCluster(r provider.Resource) bool {
	if label := r.Labels[provider.ManagerLabel]; label != "" {
		return label == p.Manager && slices.Contains(clusterResourceKinds, r.Kind)
	}
	return r.Kind == provider.Balancer && r.Labels[provider.ServiceLabel] != ""
}

var clusterResourceKinds = []provider.ResourceKind{provider.Volume, provider.Balancer, provider.CloudNetwork}

// Delete deletes a volume, a load balancer or a network that one of the manager's clusters has left. id is the provider's.
func (m *Orphans) Delete(ctx context.Context, actor, accountRef, id string, req client.LeftoverDeletion) error {
	p, err := Open(ctx, m.Store, m.Drivers, accountRef)
	if err != nil {
		return err
	}
	all, err := p.Driver.Resources(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, provider.Resource{Kind: provider.ResourceKind(req.Kind), ID: id}.Is)
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "account %s has no %s with the ID %s", p.Account.Name, req.Kind, id).
			WithHint("list the orphaned resources: %s", fleet.Command("account leftovers", ""))
	}
	r := all[i]
	if r.Name != req.Name {
		return fleet.Errorf(fleet.Invalid, "%s %s is named %s, not %q: nothing was deleted", r.Kind, id, r.Name, req.Name).
			WithHint("confirm with the name from the list of orphaned resources")
	}
	owner, err := p.checkDeletable(rights.Unscoped(ctx), m.Clusters.Workloads(), r, req.IgnoreUnreachable)
	if err != nil {
		return err
	}

	remove := func(ctx context.Context) error {
		if r.ServerID != "" {
			if err := p.Driver.DetachVolume(ctx, r); err != nil {
				return err
			}
		}
		if err := p.Driver.DeleteResource(ctx, r); err != nil {
			return err
		}
		return m.Store.Audit(ctx, actor, "orphan.delete", "account", p.Account.ID, "deleted "+r.Title()+" ("+r.Detail+")")
	}
	if owner.ID == "" || r.Kind != provider.Volume {
		return remove(ctx)
	}
	return m.Clusters.WithApproval(ctx, actor, owner.ID, "delete-leftover", "deleting "+r.Title(), "All its data is lost.", remove)
}

// checkDeletable refuses a resource that is or may be in use. It returns the cluster that it was created for, if that
// still has a record.
func (p *Project) checkDeletable(
	ctx context.Context, w Workloads, r provider.Resource, ignoreUnreachable bool,
) (owner fleet.Cluster, err error) {
	refuse := func(why string) *fleet.Error {
		return fleet.Errorf(fleet.Refused, "%s is not deleted: %s", r.Title(), why)
	}
	if !p.isLeftByCluster(r) {
		return owner, refuse("no cluster of this manager created it").WithHint("if it is unused, delete it at https://console.hetzner.cloud")
	}
	if r.Protected {
		return owner, refuse("it has delete protection at Hetzner").
			WithHint("find out why it is protected. The manager never disables protection")
	}
	use, err := p.loadUseAndClaims(ctx, w, []provider.Resource{r})
	if err != nil {
		return owner, err
	}
	clusters, err := p.store.Clusters(ctx)
	if err != nil {
		return owner, err
	}
	for _, c := range clusters {
		if c.LinkedID(string(r.Kind)) == r.ID && r.Kind != provider.Volume {
			return owner, refuse("cluster "+c.Name+" is set up to use it").WithHint("delete it with the cluster: %s", fleet.Command("down", c.Name))
		}
		if c.ID == use.createdFor(r) {
			owner = c
		}
	}

	_, canBeClaimed := claimKey(r)
	switch claimant := use.claims.claimantOf(r); {
	case claimant.ID != "":
		return owner, refuse("cluster " + claimant.Name + " uses it").WithCause(fleet.Cause{Code: fleet.CodeWorkloads}).
			WithHint("delete its claim or Service there instead")
	case canBeClaimed && !owner.BootstrappedAt.IsZero() && !use.claims.answered[owner.ID]:
		return owner, refuse("its cluster "+owner.Name+" did not answer, and may use it").
			WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
			WithHint("find the cause: %s. If the cluster is no longer needed: %s",
				fleet.Command("cluster health", owner.Name), fleet.Command("down", owner.Name))
	case !use.isOrphaned(r), r.Kind == provider.CloudNetwork && len(r.Targets)+len(r.Balancers) > 0:
		return owner, refuse("a server or a load balancer still uses it").
			WithHint("delete those first: %s", fleet.Command("account leftovers", ""))
	case use.claims.describeDoubt(r) != "" && !ignoreUnreachable:
		return owner, refuse(use.claims.describeDoubt(r)).WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
			WithHint("try again when it responds. If you are sure that it does not use it: %s",
				fleet.Command("orphan delete", r.Name, "--ignore-unreachable"))
	}
	return owner, nil
}

// LabelLeftVolumes marks the volumes of a deleted cluster's own CSI driver as the cluster's, so that Delete accepts them.
func (p *Project) LabelLeftVolumes(ctx context.Context, clusterID string, claimed []string) error {
	if len(claimed) == 0 {
		return nil
	}
	all, err := p.Driver.Resources(ctx)
	for _, r := range all {
		isUnmarked := r.Labels["managed-by"] == "csi-driver" && r.Labels[provider.ManagerLabel] == ""
		if err == nil && r.Kind == provider.Volume && isUnmarked && slices.Contains(claimed, r.ID) {
			err = p.Driver.SetLabels(ctx, r, provider.ClusterLabels(p.Manager, clusterID))
		}
	}
	return err
}

package cloudproject

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Unclaimed returns the volumes and Service load balancers that a cluster has created, and that no cluster has objects
// for. A load balancer without targets counts if it is in networkID, or if that is "".
func (p *Project) Unclaimed(ctx context.Context, w Workloads, clusterID, networkID string) ([]provider.Resource, error) {
	ctx = rights.Unscoped(ctx)
	all, err := p.Driver.Resources(ctx)
	if err != nil {
		return nil, err
	}
	use, err := p.loadUseAndClaims(ctx, w, all)
	network := slices.IndexFunc(all, provider.Resource{Kind: provider.CloudNetwork, ID: networkID}.Is)
	return lists.Filter(all, func(r provider.Resource) bool {
		_, canBeClaimed := claimKey(r)
		mayBeIts := r.Kind == provider.Balancer && use.createdFor(r) == "" && (network < 0 || slices.Contains(all[network].Balancers, r.ID))
		return canBeClaimed && use.isOrphaned(r) && (use.createdFor(r) == clusterID || mayBeIts)
	}), err
}

package cloudproject

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Billed returns the project's prices, and counts its resources by who pays for them.
func (p *Project) Billed(
	ctx context.Context, w Workloads, clusters []fleet.Cluster,
) (prices fleet.PriceList, all []fleet.BilledResource, err error) {
	var resources []provider.Resource
	if prices, resources, err = p.Driver.Billed(ctx); err != nil || len(resources) == 0 {
		return prices, nil, err
	}
	use, err := p.loadUseAndClaims(ctx, w, resources)
	if err != nil {
		return prices, nil, err
	}

	counts := map[fleet.BilledResource]int{}
	for _, r := range resources {
		if r.Kind == provider.PrimaryIP && r.ServerID != "" {
			continue // it is counted with its server
		}
		billed := fleet.BilledResource{Owner: use.ownerOf(r, clusters), Kind: string(r.Kind), Each: r.Monthly}
		if r.Kind == provider.Volume || r.Kind == provider.Balancer {
			billed.Type = r.Detail
		}
		counts[billed]++
	}
	for billed, count := range counts {
		billed.Count = count
		all = append(all, billed)
	}
	return prices, all, nil
}

// ownerOf returns who pays for a resource. A load balancer that several clusters share is counted once.
func (use resourceUse) ownerOf(r provider.Resource, clusters []fleet.Cluster) string {
	for _, c := range clusters {
		if r.Kind == provider.Balancer && c.Cloud.Balancer.ID == r.ID {
			return c.ID
		}
	}
	if use.isOrphaned(r) && use.claims.describeDoubt(r) == "" {
		return fleet.OwnerOrphaned
	}
	owner := cmp.Or(use.clusterOf[r.ServerID], use.claims.claimantOf(r).ID)
	for _, target := range r.Targets {
		owner = cmp.Or(owner, use.clusterOf[target])
	}
	return owner
}

// noteCluster records the cluster of a server's provider ID or addresses. Clusters may reuse a private address, which
// then identifies none.
func (use resourceUse) noteCluster(clusterID string, keys ...string) {
	for _, key := range keys {
		if other, seen := use.clusterOf[key]; key == "" || seen && other != clusterID {
			use.clusterOf[key] = fleet.OwnerNone
			continue
		}
		use.clusterOf[key] = clusterID
	}
}

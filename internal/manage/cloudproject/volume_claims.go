package cloudproject

import (
	"context"
	"slices"
	"sync"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Workloads reads what runs in clusters; see operation.Workloads.
type Workloads interface {
	DrainSnapshot(context.Context, fleet.Cluster) (*kube.DrainSnapshot, error)
	CloudVolumes(context.Context, fleet.Cluster) (ids []string, err error)
}

// volumeClaims holds which Cloud volumes the clusters' PersistentVolumes name.
type volumeClaims struct {
	claimant map[string]fleet.Cluster // by the volume's ID
	silent   []string                 // sorted names of the clusters that are unreachable
}

// readVolumeClaims queries all running clusters but the one with the ID except. It queries none unless a volume among the
// resources matters.
func (p *Project) readVolumeClaims(
	ctx context.Context, w Workloads, except string, resources []provider.Resource, matters func(provider.Resource) bool,
) (volumeClaims, error) {
	claims := volumeClaims{claimant: map[string]fleet.Cluster{}}
	if !slices.ContainsFunc(resources, func(r provider.Resource) bool { return r.Kind == provider.Volume && matters(r) }) {
		return claims, nil
	}
	clusters, err := p.store.Clusters(ctx)
	if err != nil {
		return claims, err
	}
	nodes, err := p.store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates, WithoutFacts: true})
	if err != nil {
		return claims, err
	}
	own, err := p.store.Servers(ctx, store.ServerFilter{AccountID: p.Account.ID, WithoutFacts: true})
	if err != nil {
		return claims, err
	}
	inProject := lists.KeyBy(own, func(s fleet.Server) string { return s.ProviderID }) // another account may list them too
	runs, usesProject := map[string]bool{}, map[string]bool{}
	for _, s := range nodes {
		id := s.Assignment.ClusterID
		runs[id], usesProject[id] = true, usesProject[id] || inProject[s.ProviderID].Provider == s.Provider
	}

	var mu sync.Mutex
	var readers panics.WaitGroup
	for _, c := range clusters {
		if c.ID == except || c.BootstrappedAt.IsZero() || !runs[c.ID] {
			continue
		}
		readers.Go(func() {
			volumes, err := w.CloudVolumes(ctx, c)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range volumes {
				claims.claimant[id] = c
			}
			if err != nil && usesProject[c.ID] {
				claims.silent = append(claims.silent, c.Name)
			}
		})
	}
	readers.Wait()
	slices.Sort(claims.silent)
	return claims, ctx.Err()
}

// claimantOf returns the cluster that names a resource in a PersistentVolume, or the zero value.
func (c volumeClaims) claimantOf(r provider.Resource) fleet.Cluster {
	if r.Kind != provider.Volume {
		return fleet.Cluster{}
	}
	return c.claimant[r.ID]
}

// describeDoubt returns why it is unknown whether a resource is claimed, or "".
func (c volumeClaims) describeDoubt(r provider.Resource) string {
	if r.Kind != provider.Volume || len(c.silent) == 0 {
		return ""
	}
	return "cluster " + c.silent[0] + " did not answer and may claim it"
}

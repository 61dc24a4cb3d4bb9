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
	CloudResources(context.Context, fleet.Cluster) (kube.CloudResources, error)
}

// claims holds which Cloud volumes and load balancers the clusters' PersistentVolumes and Services name.
type claims struct {
	claimant map[resourceKey]fleet.Cluster // a load balancer's key has the UID of its Service
	answered map[string]bool               // by cluster ID
	silent   []string                      // sorted names of the project's clusters that could not be asked
}

// claimKey returns how a cluster's objects name a resource. It reports false if they cannot.
func claimKey(r provider.Resource) (resourceKey, bool) {
	if uid := r.Labels[provider.ServiceLabel]; r.Kind == provider.Balancer {
		return resourceKey{r.Kind, uid}, uid != ""
	}
	return keyOf(r), r.Kind == provider.Volume
}

// readClaims queries all running clusters but the one with the ID except. It queries none unless a resource that they
// could claim matters.
func (p *Project) readClaims(
	ctx context.Context, w Workloads, except string, resources []provider.Resource, matters func(provider.Resource) bool,
) (claims, error) {
	out := claims{claimant: map[resourceKey]fleet.Cluster{}, answered: map[string]bool{}}
	if !slices.ContainsFunc(resources, func(r provider.Resource) bool { _, can := claimKey(r); return can && matters(r) }) {
		return out, nil
	}
	clusters, err := p.store.Clusters(ctx)
	if err != nil {
		return out, err
	}
	nodes, err := p.store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates, WithoutFacts: true})
	if err != nil {
		return out, err
	}
	own, err := p.store.Servers(ctx, store.ServerFilter{AccountID: p.Account.ID, WithoutFacts: true})
	if err != nil {
		return out, err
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
		if c.ID == except || c.BootstrappedAt.IsZero() {
			continue
		}
		isRebuilding, err := p.store.IsRebuilding(ctx, c)
		if !runs[c.ID] && !isRebuilding && err == nil {
			continue
		}
		readers.Go(func() {
			found, err := w.CloudResources(ctx, c)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range found.Volumes {
				out.claimant[resourceKey{provider.Volume, id}] = c
			}
			for uid := range found.Services {
				out.claimant[resourceKey{provider.Balancer, uid}] = c
			}
			if out.answered[c.ID] = err == nil; err != nil && (usesProject[c.ID] || !runs[c.ID]) {
				out.silent = append(out.silent, c.Name)
			}
		})
	}
	readers.Wait()
	slices.Sort(out.silent)
	return out, ctx.Err()
}

// claimantOf returns the cluster that names a resource in a PersistentVolume or a Service, or the zero value.
func (c claims) claimantOf(r provider.Resource) fleet.Cluster {
	key, _ := claimKey(r)
	return c.claimant[key]
}

// describeDoubt returns why it is unknown whether a resource is claimed, or "".
func (c claims) describeDoubt(r provider.Resource) string {
	if _, can := claimKey(r); !can || len(c.silent) == 0 {
		return ""
	}
	return "cluster " + c.silent[0] + " did not answer and may claim it"
}

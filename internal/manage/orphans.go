package manage

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// OrphanedResources lists the project's billed resources, other than servers, that no cluster uses. If withoutCluster is
// the ID of a cluster, it answers as if that cluster were already destroyed.
func (p *Project) OrphanedResources(ctx context.Context, withoutCluster string) ([]provider.Resource, error) {
	ctx = rights.Unscoped(ctx) // other clusters may use a resource
	resources, err := p.Driver.Resources(ctx)
	if err != nil {
		return nil, err
	}
	use, err := p.loadResourceUse(ctx, withoutCluster)
	return slices.DeleteFunc(resources, func(r provider.Resource) bool { return !use.isOrphaned(r) }), err
}

// resourceUse holds what the records know about the users of a project's resources.
type resourceUse struct {
	retired   map[string]bool // provider IDs and addresses of deleted servers and former nodes
	balancers map[string]bool // the load balancers of clusters, by ID: true if the cluster has servers
}

func (p *Project) loadResourceUse(ctx context.Context, withoutCluster string) (resourceUse, error) {
	use := resourceUse{retired: map[string]bool{}, balancers: map[string]bool{}}
	orders, err := p.store.Orders(ctx, store.OrderFilter{AccountID: p.Account.ID})
	if err != nil {
		return use, err
	}
	for _, o := range orders {
		use.retired[o.ProviderID] = o.State == fleet.OrderGone || withoutCluster != "" && o.ClusterID == withoutCluster
	}

	servers, err := p.store.Servers(ctx, store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return use, err
	}
	hasServers := map[string]bool{}
	for _, s := range servers {
		if !s.Assignment.Assigned() && !s.WasNode() {
			continue
		}
		retired := !s.Assignment.Assigned() || s.Assignment.ClusterID == withoutCluster
		hasServers[s.Assignment.ClusterID] = !retired
		use.retired[s.Address()] = retired
		if s.AccountID == p.Account.ID {
			use.retired[s.ProviderID] = retired
		}
	}

	clusters, err := p.store.Clusters(ctx)
	for _, c := range clusters {
		if b := c.Cloud.Balancer; b.AccountID == p.Account.ID {
			use.balancers[b.ID] = use.balancers[b.ID] || hasServers[c.ID]
		}
	}
	return use, err
}

func (use resourceUse) isOrphaned(r provider.Resource) bool {
	switch {
	case r.Kind == provider.Balancer:
		if inUse, linked := use.balancers[r.ID]; linked {
			return !inUse
		}
		return !slices.ContainsFunc(r.Targets, func(target string) bool { return !use.retired[target] })
	case r.ServerID == "":
		return r.Kind != provider.Snapshot // users keep snapshots of other servers on purpose
	}
	return use.retired[r.ServerID]
}

// ServerResource describes a server as a billed resource. It has no price unless the catalog offers its type.
func ServerResource(catalog provider.Catalog, s fleet.Server) provider.Resource {
	return provider.Resource{
		Kind: provider.WholeServer, ID: s.ProviderID, Name: s.Name, Location: s.Location,
		Detail:  cmp.Or(s.Product, s.Address()),
		Monthly: priceOfServer(catalog, provider.Server{Product: s.Product, Location: s.Location}),
	}
}

// formerNodes lists the unassigned servers that were nodes and that the manager has not created.
func (p *Project) formerNodes(ctx context.Context, catalog provider.Catalog, ours comparison) ([]provider.Resource, error) {
	servers, err := p.store.Servers(ctx, store.ServerFilter{AccountID: p.Account.ID, WithoutFacts: true})
	var former []provider.Resource
	for _, s := range servers {
		isOrdered := slices.ContainsFunc(ours.ordered, func(o orderedServer) bool { return o.ProviderID == s.ProviderID })
		isUnknown := slices.ContainsFunc(ours.unknown, func(u provider.Server) bool { return u.ProviderID == s.ProviderID })
		if !s.WasNode() || s.Assignment.Assigned() || isOrdered || isUnknown {
			continue
		}
		if _, err := p.Driver.Server(ctx, s.ProviderID); fleet.KindOf(err) != fleet.NotFound { // the record may lag
			former = append(former, ServerResource(catalog, s))
		}
	}
	return former, err
}

// formerDedicatedNodes lists the unassigned dedicated servers that were nodes. Robot's API has no price for them.
func (m *Manager) formerDedicatedNodes(ctx context.Context, a fleet.Account) (items []client.Leftover, err error) {
	servers, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: a.ID, WithoutFacts: true})
	for _, s := range servers {
		if s.WasNode() && !s.Assignment.Assigned() && !s.Cancelled {
			item := resourceLeftover(a, ServerResource(provider.Catalog{}, s))
			item.Next = "it was a node; reinstall it, or cancel it at https://robot.hetzner.com/server"
			items = append(items, item)
		}
	}
	return items, err
}

// UnknownServers lists the servers that have this manager's label but no order, as after a restore. They have no IDs.
func (p *Project) UnknownServers(ctx context.Context, now time.Time) ([]fleet.Server, error) {
	c, err := p.compare(ctx, now)
	return provider.Listing{Servers: c.unknown}.Records(fleet.HetznerCloud), err
}

// markRunningNodes probes the unassigned servers among items. Unassigning a node does not stop its pods.
func (m *Manager) markRunningNodes(ctx context.Context, a fleet.Account, items []client.Leftover) error {
	servers, err := m.Store.Servers(ctx, store.ServerFilter{AccountID: a.ID, WithoutFacts: true})
	var probes panics.WaitGroup
	for i := range items {
		item := &items[i]
		isUnassigned := item.Kind == client.IdleServer || item.Kind == string(provider.WholeServer)
		j := slices.IndexFunc(servers, func(s fleet.Server) bool { return s.ProviderID == item.ID })
		if item.Kind == client.UnknownServer && j >= 0 && servers[j].IsNode() {
			item.Next = `it is a running node without an order. Resume its node pool, or use "orphan adopt"`
		}
		if !isUnassigned || j < 0 {
			continue
		}
		probes.Go(func() {
			if !m.RunsConfiguredTalos(ctx, servers[j]) {
				return
			}
			item.Next = "it is still a running node, possibly with pods. Reassign it to its cluster, or power it off"
			if item.Kind == client.IdleServer {
				item.Kind = client.DetachedNode
			}
		})
	}
	probes.Wait()
	return cmp.Or(err, ctx.Err())
}

package cloudproject

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// orphanedResources lists the project's resources, other than servers, that no cluster is known to use. silent
// names the clusters that did not answer.
func (p *Project) orphanedResources(ctx context.Context, w Workloads) (items []client.Leftover, silent []string, err error) {
	ctx = rights.Unscoped(ctx) // other clusters may use a resource
	resources, err := p.Driver.Resources(ctx)
	if err != nil {
		return nil, nil, err
	}
	use, err := p.loadUseAndClaims(ctx, w, resources)
	for _, r := range lists.Filter(resources, use.isOrphaned) {
		item := resourceLeftover(p.Account, r)
		if item.Deletable = p.isLeftByCluster(r); item.Deletable {
			item.Next = unusedNote(r) + "to delete it: " + fleet.Command("orphan delete", r.Name).Command
		}
		if doubt := use.claims.describeDoubt(r); doubt != "" {
			item.MayBeInUse, item.Next = true, doubt+"; list again when it responds"
		}
		items = append(items, item)
	}
	return items, use.claims.silent, err
}

func (p *Project) loadUseAndClaims(ctx context.Context, w Workloads, all []provider.Resource) (resourceUse, error) {
	use, err := p.loadResourceUse(ctx, "")
	if err == nil {
		matters := func(r provider.Resource) bool { return use.isOrphaned(r) || use.createdFor(r) != "" }
		use.claims, err = p.readClaims(ctx, w, "", all, matters)
	}
	return use, err
}

// resourceUse holds what the records know about the users of a project's resources.
type resourceUse struct {
	retired         map[string]bool      // provider IDs and addresses of deleted servers and former nodes
	linked          map[resourceKey]bool // the load balancers and networks of clusters: true if the cluster has servers
	linkedElsewhere map[resourceKey]bool // the same, but true for any cluster other than withoutCluster
	privateIPs      map[string]bool      // of the servers that are not retired
	clusterOf       map[string]string    // cluster IDs, by the provider IDs and addresses of their servers
	claims          claims
	manager         string // the value of provider.ManagerLabel
}

type resourceKey struct {
	kind provider.ResourceKind
	id   string
}

func keyOf(r provider.Resource) resourceKey { return resourceKey{r.Kind, r.ID} }

// loadResourceUse answers as if the cluster with the ID withoutCluster were already destroyed.
func (p *Project) loadResourceUse(ctx context.Context, withoutCluster string) (resourceUse, error) {
	use := resourceUse{
		retired: map[string]bool{}, privateIPs: map[string]bool{}, clusterOf: map[string]string{},
		linked: map[resourceKey]bool{}, linkedElsewhere: map[resourceKey]bool{}, manager: p.Manager,
	}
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
		use.retired[s.Address()], use.retired[s.IPv6] = retired, retired
		use.noteCluster(s.Assignment.ClusterID, s.IPv4, s.IPv6, s.Assignment.PrivateIP)
		if ip := s.Assignment.PrivateIP; ip != "" {
			use.privateIPs[ip] = use.privateIPs[ip] || !retired
			use.retired[ip] = !use.privateIPs[ip]
		}
		if s.AccountID == p.Account.ID {
			use.retired[s.ProviderID] = retired
			use.noteCluster(s.Assignment.ClusterID, s.ProviderID)
		}
	}

	for _, o := range orders { // an unfilled order still needs them
		if o.State.IsOpen() && o.ClusterID != withoutCluster {
			hasServers[o.ClusterID] = hasServers[o.ClusterID] || o.State.IsUnfinished()
		}
	}

	clusters, err := p.store.Clusters(ctx)
	for _, c := range clusters {
		// Hetzner's IDs are unique across projects, and two accounts may share a project.
		for _, key := range []resourceKey{{provider.Balancer, c.Cloud.Balancer.ID}, {provider.CloudNetwork, c.Cloud.Network.ID}} {
			use.linked[key] = use.linked[key] || hasServers[c.ID]
			use.linkedElsewhere[key] = use.linkedElsewhere[key] || c.ID != withoutCluster
		}
	}
	return use, err
}

func (use resourceUse) isOrphaned(r provider.Resource) bool {
	switch {
	case use.claims.claimantOf(r).ID != "":
		return false
	case use.isDisowned(r):
		return true
	case r.Kind == provider.Certificate:
		return len(r.Balancers) == 0
	case r.Kind == provider.Balancer, r.Kind == provider.CloudNetwork:
		if inUse, linked := use.linked[keyOf(r)]; linked {
			return !inUse
		}
		return !use.hasActiveTarget(r)
	case r.ServerID == "":
		return r.Kind != provider.Snapshot // users keep snapshots of other servers on purpose
	}
	return use.retired[r.ServerID]
}

// createdFor returns the ID of the cluster that a resource was created for, or "" if that is unknown. The load balancer of a
// Service has no such label, and belongs to the cluster of its targets.
func (use resourceUse) createdFor(r provider.Resource) (id string) {
	if r.Labels[provider.ManagerLabel] == use.manager {
		return r.Labels[provider.ClusterLabel]
	}
	if r.Kind != provider.Balancer || r.Labels[provider.ServiceLabel] == "" {
		return ""
	}
	for _, target := range lists.Filter(r.Targets, func(target string) bool { return !use.retired[target] }) {
		if id = cmp.Or(id, use.clusterOf[target]); id == "" || id != use.clusterOf[target] {
			return ""
		}
	}
	return id
}

// isDisowned reports whether a resource that nobody claims still serves its cluster's servers. Restoring an older etcd
// snapshot leaves such volumes and load balancers.
func (use resourceUse) isDisowned(r provider.Resource) bool {
	_, canBeClaimed := claimKey(r)
	owner := use.createdFor(r)
	return canBeClaimed && use.claims.answered[owner] && (r.ServerID == "" || use.clusterOf[r.ServerID] == owner)
}

func (use resourceUse) hasActiveTarget(r provider.Resource) bool {
	return slices.ContainsFunc(r.Targets, func(target string) bool {
		// An unassigned server's record has lost its vSwitch address, but a Service's load balancer still targets it.
		if ip, err := netip.ParseAddr(target); err == nil && ip.IsPrivate() && r.Labels[provider.ServiceLabel] != "" {
			return use.privateIPs[target]
		}
		return !use.retired[target]
	})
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
func (m *Orphans) formerDedicatedNodes(ctx context.Context, a fleet.Account) (items []client.Leftover, err error) {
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
func (m *Orphans) markRunningNodes(ctx context.Context, a fleet.Account, items []client.Leftover) error {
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
			switch m.Clusters.RunsConfiguredTalos(ctx, servers[j]) {
			case fleet.ProbeNo:
				return
			case fleet.ProbeYes:
				item.Next = "it is still a running node, possibly with pods. Reassign it to its cluster, or power it off"
			case fleet.ProbeUnknown:
				item.Next = "it does not answer, so it may be a running node. Check whether a firewall blocks the manager"
			}
			if item.Kind == client.IdleServer {
				item.Kind = client.DetachedNode
			}
		})
	}
	probes.Wait()
	return cmp.Or(err, ctx.Err())
}

package cloudproject

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Inheritance is what an earlier manager, or a later state of this one, has created for a cluster in one project.
type Inheritance struct {
	Project   *Project
	Servers   []InheritedServer
	Resources []provider.Resource // volumes first, because the labels of the others lead to them
}

// InheritedServer is a server with the order that it would get.
type InheritedServer struct {
	fleet.Server
	Order fleet.Order
}

// FindInheritance lists what a cluster uses in a project and the manager does not own. Unassigned servers count if
// prefixes has the beginning of their names. It syncs the account if one of them has no record.
func (m *Orphans) FindInheritance(ctx context.Context, p *Project, c fleet.Cluster, prefixes []string) (Inheritance, error) {
	ctx = rights.Unscoped(ctx)
	out := Inheritance{Project: p}
	listing, err := p.Driver.List(ctx)
	if err != nil {
		return out, err
	}
	orders, err := m.Store.Orders(ctx, store.OrderFilter{Open: true}) // after the list, so that they cover it
	if err != nil {
		return out, err
	}
	members, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, AccountID: p.Account.ID, WithoutFacts: true})
	if err != nil {
		return out, err
	}
	catalog, err := p.Driver.Catalog(ctx)
	if err != nil {
		return out, err
	}

	byOrder := lists.KeyBy(orders, func(o fleet.Order) string { return o.ID })
	byServer := lists.KeyBy(members, func(s fleet.Server) string { return s.ProviderID })
	for _, listed := range listing.Servers {
		order, hasOrder := byOrder[listed.Order]
		_, isMember := byServer[listed.ProviderID]
		isOurs := hasOrder && (listed.Manager == p.Manager || order.ProviderID != listed.ProviderID)
		if listed.Order == "" || isOurs || !isMember && !slices.Contains(prefixes, fleet.NumberedPrefix(listed.Name)) {
			continue
		}
		if _, err := p.Driver.Server(ctx, listed.ProviderID); fleet.KindOf(err) == fleet.NotFound { // a list lags
			continue
		}
		s, err := m.recordOfListed(ctx, p.Account, listed)
		if err != nil {
			return out, err
		}
		if isMember || !s.Assignment.Assigned() {
			order = p.orderOf("", catalog, listed, s)
			order.ClusterID, order.Role = c.ID, cmp.Or(order.Role, roleByName(c, s.Name))
			out.Servers = append(out.Servers, InheritedServer{s, order})
		}
	}
	slices.SortFunc(out.Servers, func(a, b InheritedServer) int { return fleet.CompareNames(a.Name, b.Name) })
	out.Resources, err = p.findInheritedResources(ctx, m.Clusters.Workloads(), c)
	return out, err
}

func roleByName(c fleet.Cluster, server string) fleet.Role {
	if fleet.NumberedPrefix(server) == fleet.ControlPlanePrefix(c.Name) {
		return fleet.ControlPlane
	}
	return fleet.Worker
}

func (p *Project) findInheritedResources(ctx context.Context, w Workloads, c fleet.Cluster) ([]provider.Resource, error) {
	all, err := p.Driver.Resources(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := p.store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	all = lists.Filter(all, func(r provider.Resource) bool {
		owner := r.Labels[provider.ClusterLabel]
		return owner != "" && !slices.ContainsFunc(clusters, func(known fleet.Cluster) bool { return known.ID == owner })
	})
	linked := lists.Filter(all, func(r provider.Resource) bool {
		kind := string(r.Kind)
		return r.Kind != provider.Volume && r.ID == c.LinkedID(kind) && r.Name == fleet.ResourceName(c.Name, kind)
	})
	volumes := lists.Filter(all, func(r provider.Resource) bool { return r.Kind == provider.Volume })

	var claimed []string
	if len(volumes) > 0 && !c.BootstrappedAt.IsZero() && !c.Health.API.Failing() {
		found, _ := w.CloudResources(ctx, c) // otherwise its recovery labels them
		claimed = found.Volumes
	}
	volumes = lists.Filter(volumes, func(v provider.Resource) bool {
		hasSameOwner := func(r provider.Resource) bool {
			return r.Labels[provider.ClusterLabel] == v.Labels[provider.ClusterLabel]
		}
		return slices.ContainsFunc(linked, hasSameOwner) || slices.Contains(claimed, v.ID)
	})
	return append(volumes, linked...), nil
}

// Take makes the manager the owner. It writes each record before the label, so that a repetition finds the rest.
func (in Inheritance) Take(ctx context.Context, actor string, c fleet.Cluster) error {
	p := in.Project
	record := func(title string, write func(*store.Edit) error) error {
		return p.store.Edit(ctx, "take ownership of "+title, nil, func(e *store.Edit) error {
			if err := write(e); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "order.update", "cluster", c.ID, "took ownership of "+title)
		})
	}
	for _, s := range in.Servers {
		pool, _, err := p.store.GroupOf(ctx, s.Server)
		if err != nil {
			return err
		}
		err = record("server "+s.Name, func(e *store.Edit) (err error) {
			s.Order.Actor = actor
			if s.Order.GroupID, err = keepMembership(ctx, e, pool.ID, s.Order); err != nil {
				return err
			}
			return e.ReplaceOrder(ctx, s.Order)
		})
		if err != nil {
			return err
		}
		if err := p.Driver.SetManager(ctx, s.ProviderID, p.Manager); err != nil {
			return err
		}
	}

	for _, r := range in.Resources {
		err := record(r.Title(), func(e *store.Edit) error {
			if r.Kind == provider.Volume {
				return nil
			}
			return e.SaveResourceOrder(ctx, fleet.ResourceOrder{
				ClusterID: c.ID, AccountID: p.Account.ID, Kind: string(r.Kind), Name: r.Name,
				Location: r.Location, Zone: r.Zone, Agreed: r.Monthly, ProviderID: r.ID,
			})
		})
		if err != nil {
			return err
		}
		if err := p.Driver.SetLabels(ctx, r, provider.ClusterLabels(p.Manager, c.ID)); err != nil {
			return err
		}
	}
	return nil
}

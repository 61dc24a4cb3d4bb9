package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/store"
)

// poolRefill brings a node pool back to its count.
type poolRefill struct {
	Name  string      `json:"name"`
	Count int         `json:"count"`
	Order int         `json:"order,omitempty"` // the most servers that this may buy
	Each  fleet.Price `json:"each,omitzero"`
}

// planControlPlanes orders what the spec has, besides the servers of an earlier recovery.
func (rc *recoverer) planControlPlanes(ctx context.Context, p *plan) error {
	c := p.req.Cluster
	p.ControlPlanes = cloud.Planned{Cluster: c.Name, Role: fleet.ControlPlane}
	for _, name := range p.snapshot.Members { // a new server must not take over their Nodes
		if prefix, number := fleet.SplitNumber(name); prefix == fleet.ControlPlanePrefix(c.Name) {
			p.ControlPlanes.Above = max(p.ControlPlanes.Above, number)
		}
	}
	taken, err := rc.keepEarlierOrders(ctx, p)
	if err != nil || p.req.Options.With != "" {
		return err
	}
	spec, err := rc.chooseSpec(ctx, p)
	if err != nil {
		return err
	}

	wanted := spec.ControlPlanes
	missing := wanted.Count - len(p.ControlPlanes.Orders) - len(p.Named)
	if wanted.Type == "" || len(wanted.Locations) == 0 {
		if len(p.ControlPlanes.Orders)+len(p.Named) > 0 {
			return nil
		}
		return fleet.Errorf(fleet.Refused, "cluster %s has no reachable control plane, and none that the manager could order again", c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithSuggestedField("with").
			WithHint("name the servers to install, which may be the old ones: %s. Or order Cloud servers with --type and --location",
				recoverCommand(p.req, func(o *verb.RecoverOptions) { o.With = fleet.NamePlaceholder }))
	}
	if missing <= 0 {
		return nil
	}
	account, err := rc.Orders.Account(ctx, spec.AccountID)
	if err != nil {
		return err
	}
	offer := fleet.OrderSpec{Role: fleet.ControlPlane, Type: wanted.Type, Locations: wanted.Locations}
	if offer.Agreed, err = rc.checkOffer(ctx, p, account.ID, offer, fleet.NodeSettings{}); err != nil {
		return err
	}
	for _, offer.Locations = range clusterspec.Place(missing, wanted.Locations, taken) {
		p.ControlPlanes.Orders = append(p.ControlPlanes.Orders, fleet.Order{ID: fleet.NewID(), AccountID: account.ID, OrderSpec: offer})
		if err := rc.addPurchase(ctx, p, fleet.ControlPlanePrefix(c.Name), offer); err != nil {
			return err
		}
	}
	return nil
}

// keepEarlierOrders continues the unfinished orders that have or may get a server, and returns their locations.
func (rc *recoverer) keepEarlierOrders(ctx context.Context, p *plan) (locations []string, err error) {
	orders, err := rc.Store.Orders(ctx, store.OrderFilter{ClusterID: p.req.Cluster.ID, Open: true})
	for _, o := range orders {
		isLost := slices.ContainsFunc(p.gone, func(s suspect) bool { return s.ID == o.ServerID })
		switch {
		case o.Role != fleet.ControlPlane || !o.State.IsUnfinished() || isLost:
		case cloud.IsUnfilled(o):
			p.unfilled, p.ControlPlanes.Unfilled = append(p.unfilled, o), append(p.ControlPlanes.Unfilled, o.ID)
		default:
			p.ControlPlanes.Orders, locations = append(p.ControlPlanes.Orders, o), append(locations, o.Location)
		}
	}
	return locations, err
}

// chooseSpec returns the options, over the saved spec, over what the cluster had.
func (rc *recoverer) chooseSpec(ctx context.Context, p *plan) (fleet.ClusterSpec, error) {
	spec, err := rc.Store.ClusterSpec(ctx, p.req.Cluster.ID)
	if !spec.Exists() {
		old := lists.Filter(slices.Concat(p.gone, p.successors), func(s suspect) bool { return s.Assignment.Role == fleet.ControlPlane })
		spec = clusterspec.Infer(lists.Map(old, func(s suspect) fleet.Server { return s.Server }))
		spec.ControlPlanes.Count = max(spec.ControlPlanes.Count, len(p.snapshot.Members)|1)
	}
	spec.ControlPlanes = clusterspec.Override(spec.ControlPlanes, p.req.Options.Type, p.req.Options.Location)
	return spec, err
}

// planWorkers replaces the lost Cloud workers.
func (rc *recoverer) planWorkers(ctx context.Context, p *plan) error {
	c := p.req.Cluster
	pools, err := rc.Store.WorkerGroups(ctx, c.ID)
	if err != nil {
		return err
	}
	inPool := map[string]bool{}
	for _, g := range pools {
		members, err := nodepool.LoadMembers(ctx, rc.Store, g)
		if err != nil {
			return err
		}
		for _, m := range members {
			inPool[m.Server.ID] = true
		}
		if err := rc.planPool(ctx, p, g, members); err != nil {
			return err
		}
	}

	for _, s := range lists.Filter(p.gone, func(s suspect) bool { return s.role == fleet.Worker && !inPool[s.ID] }) {
		if s.Provider != fleet.HetznerCloud {
			p.warnings = append(p.warnings, "The worker "+s.Name+" gets no successor. Install one afterward.")
			continue
		}
		offer := fleet.OrderSpec{Role: fleet.Worker, Type: s.Product, Locations: []string{placement.CloudLocation(s.Location)}}
		if err := rc.planWorker(ctx, p, s.Name, s.AccountID, offer); err != nil {
			return err
		}
	}
	return rc.planOwedWorkers(ctx, p)
}

func (rc *recoverer) planWorker(ctx context.Context, p *plan, lost, accountID string, offer fleet.OrderSpec) (err error) {
	switch offer.Agreed, err = rc.checkOffer(ctx, p, accountID, offer, fleet.NodeSettings{}); {
	case isRefusal(err):
		p.warnings = append(p.warnings, "The worker "+lost+" gets no successor: "+err.Error()+".")
		return nil
	case err != nil:
		return err
	}
	p.Workers, p.Replaced = append(p.Workers, fleet.Order{ID: fleet.NewID(), AccountID: accountID, OrderSpec: offer}), append(p.Replaced, lost)
	return rc.addPurchase(ctx, p, cloud.NamePrefix(p.req.Cluster.Name, fleet.Worker), offer)
}

// planOwedWorkers replaces the workers that an earlier recovery has removed from the records before it stopped.
func (rc *recoverer) planOwedWorkers(ctx context.Context, p *plan) error {
	if isRebuilding, err := rc.Store.IsRebuilding(ctx, p.req.Cluster); err != nil || !isRebuilding {
		return err
	}
	last, err := rc.latestRecovery(ctx, p.req.Cluster.ID)
	if err != nil || last.ID == "" {
		return err
	}
	w, _, err := workKey.Read(ctx, rc.Store, last.ID)
	if err != nil || w.Rebuild == nil {
		return err
	}
	for i, lost := range w.Rebuild.Replaced {
		if order := w.Rebuild.Workers[i]; !slices.Contains(p.Replaced, lost) && err == nil {
			err = rc.planWorker(ctx, p, lost, order.AccountID, order.OrderSpec)
		}
	}
	return err
}

// isRefusal reports whether repeating the request would not help. Such a worker must not hold up the recovery.
func isRefusal(err error) bool {
	return slices.Contains([]fleet.Kind{fleet.Invalid, fleet.Refused, fleet.NotFound}, fleet.KindOf(err))
}

func (rc *recoverer) planPool(ctx context.Context, p *plan, g fleet.WorkerGroup, members []nodepool.Member) error {
	c, refill := p.req.Cluster, poolRefill{Name: g.Name, Count: g.Count, Order: g.Count}
	for _, m := range members {
		isLost := slices.ContainsFunc(p.gone, func(s suspect) bool { return s.ID == m.Server.ID })
		if !isLost && m.State != client.MemberLeaving {
			refill.Order--
		}
	}
	if g.Hold.Paused { // its records may lack servers that run
		driver, err := rc.Drivers.Driver(ctx, g.AccountID)
		if err != nil {
			return err
		}
		former, err := rc.Pools.FindFormerMembers(ctx, driver, c, g)
		if err != nil {
			return err
		}
		refill.Order -= len(former)
	}
	if refill.Order = max(0, refill.Order); refill.Order == 0 && !g.Hold.Imported || g.Deleting {
		return nil
	}
	if g.Hold.ByUser {
		p.warnings = append(p.warnings, "Node pool "+g.Name+" is paused, so it orders nothing. "+fleet.Capitalize(g.ResumeHint(c.Name).Text))
		return nil
	}

	offer := fleet.OrderSpec{Role: fleet.Worker, Type: g.Type, Locations: g.Locations}
	var err error
	switch offer.Agreed, err = rc.checkOffer(ctx, p, g.AccountID, offer, g.NodeSettings); {
	case isRefusal(err):
		p.warnings = append(p.warnings, "Node pool "+g.Name+" orders nothing: "+err.Error()+".")
		return nil
	case err != nil:
		return err
	}
	refill.Each = offer.Agreed
	p.Pools = append(p.Pools, refill)
	for range refill.Order {
		if err := rc.addPurchase(ctx, p, c.Name+"-"+g.Name, offer); err != nil {
			return err
		}
	}
	return nil
}

// checkOffer returns today's price of a server, and refuses one that could not join.
func (rc *recoverer) checkOffer(
	ctx context.Context, p *plan, accountID string, offer fleet.OrderSpec, pool fleet.NodeSettings,
) (fleet.Price, error) {
	project, err := cloudproject.Open(ctx, rc.Store, rc.Drivers, accountID)
	if err != nil {
		return fleet.Price{}, err
	}
	catalog, err := project.Driver.Catalog(ctx)
	if err != nil {
		return fleet.Price{}, err
	}
	each, err := cloud.HighestPrice(catalog, offer.Type, offer.Locations...)
	if err != nil {
		return each, err
	}
	c := p.req.Cluster
	if err := cloud.CheckFitsNetwork(catalog, c, offer.Role, accountID, offer.Type, offer.Locations); err != nil {
		return each, err
	}
	if len(p.Inherited) == 0 { // otherwise these would count as unknown, and the order checks it
		if err := project.CheckAllKnown(ctx, rc.Now()); err != nil {
			return each, err
		}
	}
	return each, rc.Orders.CheckPurchase(ctx, cloud.Purchase{
		OrderSpec: offer, Name: cloud.NamePrefix(c.Name, offer.Role) + "-0", Cluster: c, AccountID: accountID,
		Driver: project.Driver, Catalog: catalog, Pool: pool, WithControlPlane: true,
	})
}

func (rc *recoverer) addPurchase(ctx context.Context, p *plan, prefix string, offer fleet.OrderSpec) error {
	freed := lists.Map(p.unfilled, func(o fleet.Order) string { return o.Name })
	number, err := rc.Store.HighestNumber(ctx, prefix, freed...)
	where := offer.Locations
	if offer.Role == fleet.ControlPlane {
		number, where = max(number, p.ControlPlanes.Above), where[:1]
	}
	number += 1 + len(lists.Filter(p.purchases, func(row client.ResourceChange) bool { return fleet.NumberedPrefix(row.Name) == prefix }))
	p.monthly, p.purchases = p.monthly.Add(offer.Agreed), append(p.purchases, client.ResourceChange{
		Kind: resourceplan.KindOf(offer.Role), Name: fmt.Sprintf("%s-%d", prefix, number), Action: client.ActionCreate,
		After: resourceplan.Describe(offer.Type, where...), Monthly: resourceplan.Price(offer.Agreed),
	})
	return err
}

package nodepool

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// planPrice reads today's price, unless the pool only shrinks or keeps what it has. That works while the provider does not answer.
func (ps *Pools) planPrice(ctx context.Context, p *Plan, account fleet.Account) error {
	g := &p.group
	isOtherOffer := p.changesOffer()
	wasStale := p.resumes() && !p.old.Hold.ByUser
	grows := g.Count > p.old.Count || p.toOrder()+len(p.rolled) > 0 || wasStale && g.Count > 0
	isRepeated := p.request.Count != nil && g.Count == p.old.Count && g.Count > 0
	if !isOtherOffer && !grows && !isRepeated {
		return nil
	}

	account.ID = g.AccountID
	driver, err := manage.DriverOf(ctx, ps.Drivers, account)
	if err != nil {
		return err
	}
	catalog, err := poolCatalog(ctx, driver)
	if err != nil {
		return err
	}
	each, err := cloud.HighestPrice(catalog, g.Type, g.Locations...)
	if err != nil {
		return err
	}
	if err := cloud.CheckFitsNetwork(catalog, p.cluster, fleet.Worker, g.AccountID, g.Type, g.Locations); err != nil {
		return err
	}
	if err := p.checkVolumesCanFollow(ctx, driver); err != nil {
		return err
	}
	p.largerType = p.findLargerType(catalog)
	needsConsent := isOtherOffer || grows || each.Exceeds(g.Agreed) || len(p.detached) > 0
	if g.Count > 0 && needsConsent && !g.Hold.Paused {
		g.Agreed = each
		p.sumPrices(catalog)
	}
	changesFutureServers := isOtherOffer && g.Count > 0 && !g.Hold.Paused
	if p.toOrder()+len(p.rolled) > 0 || changesFutureServers {
		if p.highestNumber, err = ps.Store.HighestNumber(ctx, p.cluster.Name+"-"+g.Name); err != nil {
			return err
		}
		purchase, err := ps.nextPurchase(ctx, driver, p.cluster, *g)
		p.purchase = &purchase
		return err
	}
	return nil
}

func (p *Plan) changesOffer() bool {
	return p.group.Type != p.old.Type || !slices.Equal(p.group.Locations, p.old.Locations)
}

// sumPrices sets the pool's monthly cost. For the limit, a member counts at its own price or at that of a successor,
// whichever is higher, because auto-repair may replace it without asking.
func (p *Plan) sumPrices(catalog provider.Catalog) {
	g := p.group
	p.current = g.Agreed.Times(p.toOrder())
	p.monthly = p.current
	if p.isRolling() && len(p.staying) <= g.Count {
		p.monthly = p.monthly.Add(g.Agreed)
	}
	for _, m := range p.staying {
		own, err := cloud.HighestPrice(catalog, m.serverType(), m.location())
		if err != nil { // it is no longer sold, or has no location yet
			own = cmp.Or(m.Order.Agreed, g.Agreed)
		}
		p.current = p.current.Add(own)
		if g.Agreed.Exceeds(own) {
			own = g.Agreed
		}
		p.monthly = p.monthly.Add(own)
	}
}

// memberPrice returns what a new server of a pool costs a month at today's prices, in the dearest of its locations.
func memberPrice(ctx context.Context, driver provider.Driver, g fleet.GroupSpec) (fleet.Price, error) {
	catalog, err := poolCatalog(ctx, driver)
	if err != nil {
		return fleet.Price{}, err
	}
	return cloud.HighestPrice(catalog, g.Type, g.Locations...)
}

func poolCatalog(ctx context.Context, driver provider.Driver) (provider.Catalog, error) {
	cloud, ok := driver.(provider.CloudDriver)
	if !ok {
		return provider.Catalog{}, fleet.Errorf(fleet.Invalid, "a node pool requires a Hetzner Cloud project")
	}
	return cloud.Catalog(ctx)
}

func (p *Plan) describeCost() (all []string) {
	if p.monthly == (fleet.Price{}) {
		return all
	}

	g := p.group
	if slices.ContainsFunc(p.staying, func(m Member) bool { return m.serverType() != g.Type }) {
		all = append(all, fmt.Sprintf("It costs %s per month with its existing servers, and %s once all are %s.",
			p.current, g.Agreed.Times(g.Count), g.Type))
	}
	all = append(all, fmt.Sprintf("At current prices, the whole pool costs up to %s per month.", p.monthly))
	if p.isRolling() {
		all = append(all, fmt.Sprintf("That includes one extra server during the roll, for up to %s per month.", g.Agreed))
	} else {
		all = append(all, fmt.Sprintf("During auto-repair, it runs one extra server, for up to %s per month.", g.Agreed))
	}
	for _, d := range p.detached {
		all = append(all, d.Name+" has left the pool, and is billed separately until you delete it.")
	}
	return all
}

// nextPurchase describes the next server of a node pool.
func (ps *Pools) nextPurchase(ctx context.Context, driver provider.Driver, c fleet.Cluster, g fleet.WorkerGroup) (cloud.Purchase, error) {
	project, ok := driver.(provider.CloudDriver)
	if !ok {
		return cloud.Purchase{}, fleet.Errorf(fleet.Invalid, "a node pool requires a Hetzner Cloud project")
	}
	prefix := c.Name + "-" + g.Name
	highest, err := ps.Store.HighestNumber(ctx, prefix)
	if err != nil {
		return cloud.Purchase{}, err
	}
	catalog, err := project.Catalog(ctx)
	return cloud.Purchase{
		OrderSpec: fleet.OrderSpec{Role: fleet.Worker, Type: g.Type, Locations: g.Locations},
		Name:      fmt.Sprintf("%s-%d", prefix, highest+1), Cluster: c, AccountID: g.AccountID, Driver: project, Catalog: catalog,
		Pool: g.NodeSettings,
	}, err
}

package hcloud

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Catalog implements provider.CloudDriver. It leaves out what has no price, so that nothing is ordered at an unknown one.
func (d *Driver) Catalog(ctx context.Context) (provider.Catalog, error) {
	types, err := d.api.ServerType.All(ctx)
	if err != nil {
		return provider.Catalog{}, d.wrapError(ctx, err, "list the server types")
	}
	locations, err := d.api.Location.All(ctx)
	if err != nil {
		return provider.Catalog{}, d.wrapError(ctx, err, "list the locations")
	}
	prices, _, err := d.api.Pricing.Get(ctx)
	if err != nil {
		return provider.Catalog{}, d.wrapError(ctx, err, "read the prices")
	}

	var catalog provider.Catalog
	for _, t := range types {
		converted := provider.ServerType{
			Name: t.Name, Architecture: fleet.AMD64, Cores: t.Cores, MemoryGB: float64(t.Memory), DiskGB: t.Disk, Dedicated: t.CPUType == hcloud.CPUTypeDedicated,
		}
		if t.Architecture == hcloud.ArchitectureARM {
			converted.Architecture = fleet.ARM64
		}
		for _, l := range locations {
			if offer, ok := offerOf(t, l, prices); ok {
				converted.Offers = append(converted.Offers, offer)
			}
		}
		if len(converted.Offers) > 0 {
			catalog.Types = append(catalog.Types, converted)
		}
	}

	for _, l := range locations {
		if price := monthlyOfBalancer(provider.BalancerType, l.Name, prices); price.Net != "" && price.Currency != "" {
			offer := provider.Offer{Location: l.Name, Zone: string(l.NetworkZone), Monthly: price}
			catalog.Balancers = append(catalog.Balancers, offer)
		}
	}

	family := func(t provider.ServerType) string { return strings.TrimRight(t.Name, "0123456789") }
	slices.SortFunc(catalog.Types, func(a, b provider.ServerType) int {
		return cmp.Or(cmp.Compare(family(a), family(b)), cmp.Compare(a.Name, b.Name))
	})
	return catalog, nil
}

// announcedEnds returns fleet.PriceList.Ends.
func (d *Driver) announcedEnds(ctx context.Context) (map[string]map[string]time.Time, error) {
	ends := map[string]map[string]time.Time{}
	add := func(name, location string, product hcloud.DeprecatableResource) {
		if !product.IsDeprecated() {
			return
		}
		if ends[name] == nil {
			ends[name] = map[string]time.Time{}
		}
		ends[name][location] = product.UnavailableAfter()
	}
	types, err := d.api.ServerType.All(ctx)
	if err != nil {
		return nil, d.wrapError(ctx, err, "list the server types")
	}
	for _, t := range types {
		for _, l := range t.Locations {
			add(t.Name, nameOfLocation(l.Location), l.DeprecatableResource)
		}
	}
	balancers, err := d.api.LoadBalancerType.All(ctx)
	for _, t := range balancers {
		add(t.Name, "", t.DeprecatableResource)
	}
	return ends, d.wrapError(ctx, err, "list the load balancer types")
}

// offerOf returns the offer of a type in a location, and whether it is sold there.
func offerOf(t *hcloud.ServerType, l *hcloud.Location, prices hcloud.Pricing) (provider.Offer, bool) {
	i := slices.IndexFunc(t.Locations, func(in hcloud.ServerTypeLocation) bool { return in.Location != nil && in.Location.Name == l.Name })
	if i < 0 {
		return provider.Offer{}, false
	}
	if end := t.Locations[i].UnavailableAfter(); t.Locations[i].IsDeprecated() && !end.IsZero() && end.Before(time.Now()) {
		return provider.Offer{}, false
	}

	server, address := monthlyOfType(t, l, prices), monthlyOfIPv4(l.Name, prices)
	offer := provider.Offer{Location: l.Name, Zone: string(l.NetworkZone), Monthly: server.Add(address), SoldOut: !t.Locations[i].Available}
	return offer, server.Net != "" && address.Net != "" && prices.Currency != ""
}

func monthlyOfType(t *hcloud.ServerType, l *hcloud.Location, prices hcloud.Pricing) fleet.Price {
	for _, ofType := range prices.ServerTypes {
		for _, p := range ofType.Pricings {
			if ofType.ServerType.ID == t.ID && p.Location.Name == l.Name {
				return fleet.Price{Net: p.Monthly.Net, Gross: p.Monthly.Gross, Currency: prices.Currency}
			}
		}
	}
	return fleet.Price{}
}

func monthlyOfIPv4(location string, prices hcloud.Pricing) fleet.Price {
	for _, ofType := range prices.PrimaryIPs {
		for _, p := range ofType.Pricings {
			if ofType.Type == string(hcloud.PrimaryIPTypeIPv4) && p.Location == location {
				return fleet.Price{Net: p.Monthly.Net, Gross: p.Monthly.Gross, Currency: prices.Currency}
			}
		}
	}
	return fleet.Price{}
}

// monthlyOfBalancer includes its IPv4 address, which is billed as a Primary IP.
func monthlyOfBalancer(typeName, location string, prices hcloud.Pricing) fleet.Price {
	for _, ofType := range prices.LoadBalancerTypes {
		for _, p := range ofType.Pricings {
			if ofType.LoadBalancerType.Name == typeName && nameOfLocation(p.Location) == location {
				price := fleet.Price{Net: p.Monthly.Net, Gross: p.Monthly.Gross, Currency: prices.Currency}
				return price.Add(monthlyOfIPv4(location, prices))
			}
		}
	}
	return fleet.Price{}
}

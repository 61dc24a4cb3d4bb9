package cloud

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Catalog returns today's server types and prices of a Cloud project. account is as for Account.
func (o *Operations) Catalog(ctx context.Context, account string) (client.Catalog, error) {
	a, err := o.Account(ctx, account)
	if err != nil {
		return client.Catalog{}, err
	}
	catalog, err := o.readCatalog(ctx, a.ID)
	out := client.Catalog{Account: a.Name, Types: []client.ServerType{}}
	for _, t := range catalog.Types {
		converted := client.ServerType{Name: t.Name, Architecture: string(t.Architecture), Cores: t.Cores, MemoryGB: t.MemoryGB, DiskGB: t.DiskGB, Dedicated: t.Dedicated}
		for _, offer := range t.Offers {
			converted.Offers = append(converted.Offers, client.Offer{Location: offer.Location, Zone: offer.Zone, Monthly: client.Price(offer.Monthly.Rounded()), SoldOut: offer.SoldOut})
		}
		out.Types = append(out.Types, converted)
	}
	return out, err
}

func (o *Operations) readCatalog(ctx context.Context, accountID string) (provider.Catalog, error) {
	driver, err := o.CloudDriver(ctx, accountID)
	if err != nil {
		return provider.Catalog{}, err
	}
	return driver.Catalog(ctx)
}

// FindOffers returns the offer of a type in each location. An Invalid error names the near types or locations.
func FindOffers(catalog provider.Catalog, typeName string, locations []string) ([]provider.Offer, error) {
	t, err := findType(catalog, typeName)
	if err != nil {
		return nil, err
	}
	var sold []string
	for _, offer := range t.Offers {
		sold = append(sold, offer.Location)
	}
	where := t.Name + " is sold in " + strings.Join(sold, ", ")
	if len(locations) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "no location is given").WithHint("%s", where)
	}

	var offers []provider.Offer
	for i, location := range locations {
		at := slices.Index(sold, location)
		switch near := fleet.SimilarWords(location, sold); {
		case slices.Contains(locations[:i], location):
			return nil, fleet.Errorf(fleet.Invalid, "location %q is given twice", location)
		case at < 0 && len(near) > 0:
			return nil, fleet.Errorf(fleet.Invalid, "%s is not sold in %q", t.Name, location).WithHint("did you mean %s? %s", strings.Join(near, " or "), where)
		case at < 0:
			return nil, fleet.Errorf(fleet.Invalid, "%s is not sold in %q", t.Name, location).WithHint("%s", where)
		}
		offers = append(offers, t.Offers[at])
	}
	return offers, nil
}

func findType(catalog provider.Catalog, name string) (provider.ServerType, error) {
	var names []string
	for _, t := range catalog.Types {
		if t.Name == name {
			return t, nil
		}
		names = append(names, t.Name)
	}
	err, list := fleet.Errorf(fleet.Invalid, "Hetzner sells no server type %q", name), fleet.Command("server types", "")
	if near := fleet.SimilarWords(name, names); len(near) > 0 {
		return provider.ServerType{}, err.WithHint("did you mean %s? To list all: %s", strings.Join(near, " or "), list)
	}
	return provider.ServerType{}, err.WithHint("to list the types: %s", list)
}

package cloud

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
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

// HighestPrice returns what a server costs per month in the most expensive of its locations.
func HighestPrice(catalog provider.Catalog, serverType string, locations ...string) (most fleet.Price, err error) {
	if _, err := catalog.FindType(serverType); err != nil {
		return most, fleetfile.AtField("type", err)
	}
	offers, err := catalog.FindOffers(serverType, locations)
	if err != nil {
		return most, fleetfile.AtField("locations", err)
	}
	for _, offer := range offers {
		if offer.Monthly.Exceeds(most) {
			most = offer.Monthly
		}
	}
	return most, nil
}

// CheckFitsNetwork refuses locations in which new servers could not join the cluster's Cloud network.
func CheckFitsNetwork(
	catalog provider.Catalog, c fleet.Cluster, role fleet.Role, accountID, serverType string, locations []string,
) error {
	offers, err := catalog.FindOffers(serverType, locations)
	for _, o := range offers {
		if err := c.CheckNewServer(role, accountID, o.Location, o.Zone); err != nil {
			return fleetfile.AtField("locations", err)
		}
	}
	return err
}

// OpenProject returns the project of an account that need not be stored, and its types and prices.
func (o *Operations) OpenProject(ctx context.Context, a fleet.Account) (*cloudproject.Project, provider.Catalog, error) {
	driver, err := manage.DriverOf(ctx, o.Manager.Drivers, a)
	if err != nil {
		return nil, provider.Catalog{}, err
	}
	project, err := cloudproject.New(ctx, o.Store, a, driver)
	if err != nil {
		return nil, provider.Catalog{}, err
	}
	catalog, err := project.Driver.Catalog(ctx)
	return project, catalog, err
}

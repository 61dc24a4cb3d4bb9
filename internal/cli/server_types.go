package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) serverTypes() *cobra.Command {
	var account, location string
	cmd := &cobra.Command{
		Use: "types", Short: "List Cloud server types and current prices",
		Long: `List Hetzner Cloud server types with their monthly cost, including an IPv4 address and excluding VAT. A *
marks locations where Hetzner reports the type as sold out. Orders there often succeed anyway.`,
		Example: "  talos-manager server types\n  talos-manager server types --location fsn1",
		Args:    expectArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			catalog, err := c.Catalog(ctx, account)
			if err != nil {
				return err
			}
			if all := catalogLocations(catalog, ""); location != "" && !slices.Contains(all, location) {
				return fleet.Errorf(fleet.Invalid, "no server types are available in %q", location).WithHint("available locations: %s", strings.Join(all, ", "))
			}
			if location != "" {
				catalog.Types = keepOffersIn(catalog.Types, location)
			}
			return p.show(catalog, func(t *term.Table) { writeServerTypes(t, catalog.Types) })
		}),
	}
	cmd.Flags().StringVar(&account, "account", "", "Cloud project to show prices for; default: the only one")
	cmd.Flags().StringVar(&location, "location", "", "filter by location")
	p.completeFlag(cmd, "account", accountNames)
	p.completeFlag(cmd, "location", offeredLocations(&account, new(string)))
	return cmd
}

func keepOffersIn(types []client.ServerType, location string) (sold []client.ServerType) {
	for _, t := range types {
		if t.Offers = slices.DeleteFunc(t.Offers, func(o client.Offer) bool { return o.Location != location }); len(t.Offers) > 0 {
			sold = append(sold, t)
		}
	}
	return sold
}

// writeServerTypes writes a row for each price of each type.
func writeServerTypes(t *term.Table, types []client.ServerType) {
	t.Row("TYPE", "ARCH", "CORES", "MEMORY", "DISK", "NET A MONTH", "LOCATIONS")
	anySoldOut := false
	for _, v := range types {
		var prices []client.Price
		locations := map[client.Price][]string{}
		for _, offer := range v.Offers {
			if locations[offer.Monthly] == nil {
				prices = append(prices, offer.Monthly)
			}
			if offer.SoldOut {
				offer.Location, anySoldOut = offer.Location+"*", true
			}
			locations[offer.Monthly] = append(locations[offer.Monthly], offer.Location)
		}

		cores := strconv.Itoa(v.Cores)
		if v.Dedicated {
			cores += t.Label(" own", " dedicated")
		}
		for _, price := range prices {
			t.Row(v.Name, v.Architecture, cores, fmt.Sprintf("%g GB", v.MemoryGB), fmt.Sprintf("%d GB", v.DiskGB), price.Net+" "+price.Currency, strings.Join(locations[price], ","))
			t.Name(v.Name)
		}
	}
	if anySoldOut {
		fmt.Fprintln(t, "\n* Reported as sold out. Orders often succeed anyway.")
	}
}

// serverTypeNames completes the types of the account that a flag names.
func serverTypeNames(account *string) nameLister {
	return func(ctx context.Context, c *client.Client) ([]string, error) {
		catalog, err := c.Catalog(ctx, *account)
		return lists.Map(catalog.Types, func(t client.ServerType) string {
			return cobra.CompletionWithDesc(t.Name, fmt.Sprintf("%d vCPUs, %g GB, %s", t.Cores, t.MemoryGB, t.Architecture))
		}), err
	}
}

// offeredLocations completes the locations of the type that a flag names, or of all types.
func offeredLocations(account, typeName *string) nameLister {
	return func(ctx context.Context, c *client.Client) ([]string, error) {
		catalog, err := c.Catalog(ctx, *account)
		return catalogLocations(catalog, *typeName), err
	}
}

func catalogLocations(catalog client.Catalog, typeName string) []string {
	found := map[string]bool{}
	for _, t := range catalog.Types {
		for _, offer := range t.Offers {
			if typeName == "" || t.Name == typeName {
				found[offer.Location] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

package orders

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// catalog is what the forms show of a Cloud project: its types and locations.
type catalog struct {
	Account  fleet.Account
	Projects []page.Option // the same form in the other Cloud projects
	Problem  *page.Notice  // why there is nothing to choose

	Currency  string
	Types     []client.ServerType
	Families  []family
	Locations []string
}

// family is a kind of server types. All but the first are folded.
type family struct {
	Name  string
	Types []typeRow
}

type typeRow struct {
	Name, Size string
	Prices     []priceLine // the lowest first
	Locations  []string
	SoldOut    []string // locations
}

type priceLine struct {
	Price     fleet.Price
	Locations []string
}

// loadCatalog reads the types of the project ref. Without ref it is that of the cluster's servers, or else the first.
// addressOf returns the form's address for another project.
func (s *Site) loadCatalog(ctx context.Context, ref, clusterID string, addressOf func(accountID string) string) (c catalog, err error) {
	projects, err := s.CloudProjects(ctx)
	if err != nil {
		return c, err
	}
	if len(projects) == 0 {
		c.Problem = &page.Notice{
			Tone: page.Attention, Text: "Creating servers requires a Hetzner Cloud account, and none is connected.",
			Link: page.Option{Value: "/accounts#new-account", Name: "Add an account"},
			Hint: "Create its token in the Cloud Console: project, Security, API tokens, Read & Write. The project may be empty.",
		}
		return c, nil
	}

	if ref == "" {
		if ref, err = s.defaultProject(ctx, projects, clusterID); err != nil {
			return c, err
		}
	}
	if c.Account, err = s.Cloud.Account(ctx, ref); err != nil {
		return c, err
	}
	c.Account = fleet.Account{ID: c.Account.ID, Name: c.Account.Name} // without its token
	for _, a := range projects {
		if a.Value != c.Account.ID && addressOf != nil {
			c.Projects = append(c.Projects, page.Option{Value: addressOf(a.Value), Name: a.Name})
		}
	}

	listed, err := s.Cloud.Catalog(ctx, c.Account.ID)
	if err != nil {
		c.Problem = &page.Notice{
			Tone: page.Broken, Text: "Cannot load server types and prices from Hetzner: " + page.PatternRedactor.String(err.Error()) + ".",
			Link: page.Option{Value: "/accounts#account-" + c.Account.ID, Name: "Check account " + c.Account.Name},
			Hint: "Ordering requires a price. Reload this page in a minute.",
		}
		return c, nil
	}
	c.addTypes(listed.Types)
	return c, nil
}

func (s *Site) defaultProject(ctx context.Context, projects []page.Option, clusterID string) (string, error) {
	if clusterID == "" {
		return projects[0].Value, nil
	}
	for _, a := range projects {
		if n, err := s.Store.CountServers(ctx, store.ServerFilter{AccountID: a.Value, ClusterID: clusterID}); err != nil || n > 0 {
			return a.Value, err
		}
	}
	return projects[0].Value, nil
}

func (c *catalog) addTypes(types []client.ServerType) {
	c.Families = []family{{Name: "Shared vCPU"}, {Name: "Dedicated vCPU"}, {Name: "Arm"}}
	c.Types = types
	offered := map[string]int{}
	for _, t := range types {
		if len(t.Offers) == 0 {
			continue
		}
		f := &c.Families[0]
		if t.Architecture == string(fleet.ARM64) {
			f = &c.Families[2]
		} else if t.Dedicated {
			f = &c.Families[1]
		}
		f.Types = append(f.Types, newTypeRow(t))
		for _, offer := range t.Offers {
			c.Currency = offer.Monthly.Currency
			if offered[offer.Location]++; offered[offer.Location] == 1 {
				c.Locations = append(c.Locations, offer.Location)
			}
		}
	}

	c.Families = slices.DeleteFunc(c.Families, func(f family) bool { return len(f.Types) == 0 })
	for _, f := range c.Families {
		slices.SortStableFunc(f.Types, func(a, b typeRow) int { return comparePrices(a.Prices[0], b.Prices[0]) })
	}
	slices.SortFunc(c.Locations, func(a, b string) int { return cmp.Or(offered[b]-offered[a], strings.Compare(a, b)) })
}

func newTypeRow(t client.ServerType) typeRow {
	row := typeRow{Name: t.Name, Size: fmt.Sprintf("%s, %g GB memory, %d GB disk", fleet.FormatCount(t.Cores, "vCPU"), t.MemoryGB, t.DiskGB)}
	for _, offer := range t.Offers {
		price := fleet.Price(offer.Monthly)
		i := slices.IndexFunc(row.Prices, func(line priceLine) bool { return line.Price == price })
		if i < 0 {
			i, row.Prices = len(row.Prices), append(row.Prices, priceLine{Price: price})
		}
		row.Prices[i].Locations = append(row.Prices[i].Locations, offer.Location)
		row.Locations = append(row.Locations, offer.Location)
		if offer.SoldOut {
			row.SoldOut = append(row.SoldOut, offer.Location)
		}
	}
	slices.SortStableFunc(row.Prices, comparePrices)
	return row
}

func comparePrices(a, b priceLine) int {
	switch {
	case a.Price.Exceeds(b.Price):
		return 1
	case b.Price.Exceeds(a.Price):
		return -1
	}
	return 0
}

// filterAttributes hide a type unless all ticked locations offer it. forms.js updates them when the ticks change.
func (t typeRow) filterAttributes(ticked []string) templ.Attributes {
	lacksType := func(location string) bool { return !slices.Contains(t.Locations, location) }
	return templ.Attributes{"data-locations": strings.Join(t.Locations, " "), "hidden": slices.ContainsFunc(ticked, lacksType)}
}

func (f family) has(name string) bool {
	return slices.ContainsFunc(f.Types, func(t typeRow) bool { return t.Name == name })
}

// locationsAfter returns all locations, the chosen ones first, so that a form keeps their order.
func (c catalog) locationsAfter(chosen []string) []string {
	return append(slices.Clone(chosen), slices.DeleteFunc(slices.Clone(c.Locations), func(l string) bool { return slices.Contains(chosen, l) })...)
}

// checkTypeAndLocation refuses a form in which either is missing.
func checkTypeAndLocation(form url.Values) error {
	if len(form["location"]) == 0 {
		return page.AtField("location", fleet.Errorf(fleet.Invalid, "select at least one location"))
	}
	if form.Get("type") == "" {
		return page.AtField("type", fleet.Errorf(fleet.Invalid, "choose a type"))
	}
	return nil
}

package provider

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Catalog lists what a project can order.
type Catalog struct {
	Types     []ServerType
	Balancers []Offer // of BalancerType
}

// BalancerType is the type of the API load balancers that the manager creates.
const BalancerType = "lb11"

// ServerType is a size of Cloud servers.
type ServerType struct {
	Name         string
	Architecture fleet.Architecture
	Cores        int
	MemoryGB     float64
	DiskGB       int
	Dedicated    bool    // its cores are not shared
	Offers       []Offer // the locations in which it is sold
}

// Offer is a type in one location.
type Offer struct {
	Location string
	Zone     string      // the network zone: "eu-central"
	Monthly  fleet.Price // of the server with its IPv4 address
	SoldOut  bool        // only a hint: orders often work all the same
}

// FindType returns the server type with a name. An Invalid error suggests similar names.
func (c Catalog) FindType(name string) (ServerType, error) {
	var names []string
	for _, t := range c.Types {
		if t.Name == name {
			return t, nil
		}
		names = append(names, t.Name)
	}
	err, list := fleet.Errorf(fleet.Invalid, "unknown Hetzner server type %q", name), fleet.Command("server types", "")
	if near := fleet.SimilarWords(name, names); len(near) > 0 {
		return ServerType{}, err.WithHint("did you mean %s? To list all: %s", strings.Join(near, " or "), list)
	}
	return ServerType{}, err.WithHint("to list the types: %s", list)
}

// FindOffers returns the offer of a type in each location. An Invalid error suggests similar types or locations.
func (c Catalog) FindOffers(typeName string, locations []string) ([]Offer, error) {
	t, err := c.FindType(typeName)
	if err != nil {
		return nil, err
	}
	var sold []string
	for _, offer := range t.Offers {
		sold = append(sold, offer.Location)
	}
	where := t.Name + " is sold in " + cmp.Or(strings.Join(sold, ", "), "no location")
	if len(locations) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "no location specified").WithHint("%s", where)
	}

	var offers []Offer
	for i, location := range locations {
		at := slices.Index(sold, location)
		switch near := fleet.SimilarWords(location, sold); {
		case slices.Contains(locations[:i], location):
			return nil, fleet.Errorf(fleet.Invalid, "location %q is listed twice", location)
		case at < 0 && len(near) > 0:
			return nil, fleet.Errorf(fleet.Invalid, "%s is not sold in %q", t.Name, location).
				WithHint("did you mean %s? %s", strings.Join(near, " or "), where)
		case at < 0:
			return nil, fleet.Errorf(fleet.Invalid, "%s is not sold in %q", t.Name, location).WithHint("%s", where)
		}
		offers = append(offers, t.Offers[at])
	}
	return offers, nil
}

// FindBalancer returns the offer of an API load balancer in a location.
func (c Catalog) FindBalancer(location string) (Offer, error) {
	if i := slices.IndexFunc(c.Balancers, func(o Offer) bool { return o.Location == location }); i >= 0 {
		return c.Balancers[i], nil
	}
	return Offer{}, fleet.Errorf(fleet.Invalid, "Hetzner lists no price for an %s load balancer in %q", BalancerType, location).
		WithHint("create the cluster's load balancer and network yourself, at https://console.hetzner.cloud")
}

// Package placement proposes where the servers of a new cluster run, so that it passes the production checklist.
package placement

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// ControlPlanes is the smallest number that tolerates the loss of one.
	ControlPlanes = 3
	// minMemoryGB is what Talos recommends for a control plane.
	minMemoryGB = 4
)

// Locations returns up to three locations of one network zone that share a server type.
func Locations(types []client.ServerType) (best []string) {
	for _, t := range types {
		byZone := map[string][]string{}
		for _, o := range t.Offers {
			byZone[o.Zone] = append(byZone[o.Zone], o.Location)
			if len(byZone[o.Zone]) > len(best) && len(best) < ControlPlanes {
				best = byZone[o.Zone]
			}
		}
	}
	return best
}

// TypesIn returns the types that all locations offer, with only those offers, the cheapest first.
func TypesIn(all []client.ServerType, locations []string) (types []client.ServerType) {
	locations = slices.Compact(slices.Sorted(slices.Values(locations)))
	for _, t := range all {
		t.Offers = lists.Filter(t.Offers, func(o client.Offer) bool { return slices.Contains(locations, o.Location) })
		if len(t.Offers) > 0 && len(t.Offers) == len(locations) {
			types = append(types, t)
		}
	}
	slices.SortStableFunc(types, func(a, b client.ServerType) int {
		switch x, y := fleet.Price(a.Offers[0].Monthly), fleet.Price(b.Offers[0].Monthly); {
		case x.Exceeds(y):
			return 1
		case y.Exceeds(x):
			return -1
		}
		return 0
	})
	return types
}

// Type returns the first type that is in stock and fit for a control plane, or "".
func Type(types []client.ServerType) string {
	for _, t := range types {
		if t.MemoryGB >= minMemoryGB && t.Architecture == string(fleet.AMD64) && !IsSoldOut(t) {
			return t.Name
		}
	}
	return ""
}

// IsSoldOut reports whether any offer of t is sold out.
func IsSoldOut(t client.ServerType) bool {
	return slices.ContainsFunc(t.Offers, func(o client.Offer) bool { return o.SoldOut })
}

// CloudLocation returns "fsn1" for the data center "FSN1-DC14".
func CloudLocation(dataCenter string) string {
	location, _, _ := strings.Cut(strings.ToLower(dataCenter), "-")
	return location
}

// SpreadRoles makes servers with the automatic role the control planes of a new cluster, one in each of three data
// centers. If that is not possible, it changes nothing.
func SpreadRoles(roles []fleet.Role, servers []fleet.Server) {
	euCentral := []string{"fsn1", "nbg1", "hel1"} // no other network zone has several data centers
	spread, used := slices.Clone(roles), []string{}
	for i, s := range servers {
		if roles[i] == fleet.ControlPlane {
			used = append(used, s.Location)
		}
	}
	for i, s := range servers {
		addsDataCenter := slices.Contains(euCentral, CloudLocation(s.Location)) && !slices.Contains(used, s.Location)
		if roles[i] == fleet.AutomaticRole && addsDataCenter && len(used) < ControlPlanes {
			spread[i], used = fleet.ControlPlane, append(used, s.Location)
		}
	}
	if len(used) == ControlPlanes {
		copy(roles, spread)
	}
}

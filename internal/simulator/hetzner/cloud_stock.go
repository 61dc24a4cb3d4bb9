package hetzner

import (
	"net/http"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// Stock says what happens to orders of a type in a location, and what the catalog claims.
type Stock int

const (
	InStock         Stock = iota
	SoldOut               // 412, and the catalog says so
	SecretlySoldOut       // 412, though the catalog says available
	SaidSoldOut           // orders work, though the catalog says not available
	NotSold               // 422, though the catalog lists the location
)

type offer struct{ serverType, location string }

// Limits are what a project may have. A zero field is no limit, and a negative one allows none.
type Limits struct {
	Servers, PrimaryIPs, DedicatedCores, LoadBalancers int
}

const (
	maxServersPerGroup   = 10
	maxPlacementGroups   = 50
	maxNetworksPerServer = 3
)

// SetStock sets the stock of a type in the given locations, or in all.
func (cl *Cloud) SetStock(typeName string, stock Stock, locations ...string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	t := cl.catalog.mustFindType(typeName)
	for i, l := range t.Locations {
		if matchesFilter(locations, l.Name) {
			cl.stock[offer{typeName, l.Name}] = stock
			t.Locations[i].Available = stock != SoldOut && stock != SaidSoldOut
		}
	}
}

// SetPrice sets the monthly net price of a type in the given locations, or in all. Servers that exist keep theirs on the bill.
func (cl *Cloud) SetPrice(typeName string, cents int, locations ...string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	t := cl.catalog.mustFindType(typeName)
	for i, p := range t.Prices {
		if l, _ := cl.catalog.findLocation(p.Location); matchesFilter(locations, l.Name) {
			t.Prices[i], t.cents[l.Name] = typePrice(l, cents), cents
		}
	}
}

// SetLimits replaces a project's limits.
func (cl *Cloud) SetLimits(token string, l Limits) {
	cl.WithLock(func() { cl.projects[token].limits = l })
}

func (c *catalog) mustFindType(name string) *serverType {
	i := slices.IndexFunc(c.types, func(t serverType) bool { return t.Name == name })
	if i < 0 {
		panic("the catalog has no server type " + name)
	}
	return &c.types[i]
}

// chooseLocation returns the location of an order, or an error response if the type cannot be had there. Without a name it
// takes the first that has the type.
func (cl *Cloud) chooseLocation(t serverType, name string) (loc schema.Location, errResp response) {
	if name == "" {
		for _, l := range t.Locations {
			if loc, errResp = cl.chooseLocation(t, l.Name); errResp.status == 0 {
				break
			}
		}
		return loc, errResp
	}
	loc, known := cl.catalog.findLocation(name)
	sold := slices.ContainsFunc(t.Locations, func(l schema.ServerTypeLocation) bool { return l.ID == loc.ID && l.Deprecation == nil })
	switch stock := cl.stock[offer{t.Name, loc.Name}]; {
	case !known:
		return loc, invalidField("location", "unknown location")
	case !sold || stock == NotSold:
		const message = "unsupported location for server type"
		return loc, cloudErrorWithDetails(http.StatusUnprocessableEntity, "invalid_input", message, fieldDetails("location", message))
	case stock == SoldOut || stock == SecretlySoldOut:
		return loc, cloudErrorWithDetails(http.StatusPreconditionFailed, "resource_unavailable", "error during placement", struct{}{})
	}
	return loc, response{}
}

// rejectOverLimit returns an error response and true if the project, or the placement group, has no room for the server.
func (cl *Cloud) rejectOverLimit(c *cloudCall, in createRequest, t serverType) (response, bool) {
	used := Limits{Servers: 1, PrimaryIPs: len(cl.primaryIPItems(c)), DedicatedCores: t.dedicatedCores()}
	for _, wanted := range []bool{in.wantsIPv4(), in.wantsIPv6()} {
		if wanted {
			used.PrimaryIPs++
		}
	}
	inGroup := 0
	for _, v := range cl.projectServers(c) {
		used.Servers++
		used.DedicatedCores += v.serverType.dedicatedCores()
		if in.PlacementGroup != 0 && v.placementGroupID == in.PlacementGroup {
			inGroup++
		}
	}

	exceeds := func(used, limit int) bool { return limit != 0 && used > max(limit, 0) }
	switch {
	case exceeds(used.Servers, c.limits.Servers):
		return projectLimitExceeded("server_limit", "server limit reached"), true
	case exceeds(used.PrimaryIPs, c.limits.PrimaryIPs):
		return projectLimitExceeded("primary_ip_limit", "Primary IP limit exceeded"), true
	case t.dedicatedCores() > 0 && exceeds(used.DedicatedCores, c.limits.DedicatedCores):
		return projectLimitExceeded("dedicated_core_limit", "dedicated core limit exceeded"), true
	case inGroup >= maxServersPerGroup:
		return cloudError(http.StatusUnprocessableEntity, "service_error", "placement group contains already 10 servers"), true
	}
	return response{}, false
}

func (t serverType) dedicatedCores() int {
	if t.CPUType == "dedicated" {
		return t.Cores
	}
	return 0
}

func projectLimitExceeded(name, message string) response {
	return cloudErrorWithDetails(http.StatusForbidden, "resource_limit_exceeded", message, map[string]any{"limits": []any{map[string]string{"name": name}}})
}

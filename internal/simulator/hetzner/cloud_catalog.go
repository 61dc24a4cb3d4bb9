package hetzner

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// catalog lists the products that Hetzner offers to every project.
type catalog struct {
	locations []schema.Location
	types     []serverType
	images    []schema.Image
	isos      []schema.ISO
}

// serverType hides included_traffic, which the library still declares. The API sends it with each price instead.
type serverType struct {
	schema.ServerType
	IncludedTraffic struct{}       `json:"included_traffic,omitzero"`
	cents           map[string]int // net a month, by location
}

// europe is the network zone of fsn1, nbg1 and hel1.
const europe = "eu-central"

// typeTable has the net prices of November 2026 in Germany, which the simulator asks everywhere. Those of cax and of cpx21 to
// cpx41 were not seen.
var typeTable = []struct {
	id          int64
	name        string
	cores, disk int
	memory      float32
	cents       int
}{
	{114, "cx23", 2, 40, 4, 549},
	{115, "cx33", 4, 80, 8, 849},
	{116, "cx43", 8, 160, 16, 1599},
	{117, "cx53", 16, 320, 32, 2949},
	{109, "cpx22", 2, 80, 4, 1949},
	{110, "cpx32", 4, 160, 8, 3549},
	{111, "cpx42", 8, 320, 16, 6949},
	{112, "cpx52", 12, 480, 24, 10049},
	{113, "cpx62", 16, 640, 32, 12999},
	{22, "cpx11", 2, 40, 2, 1749},
	{23, "cpx21", 3, 80, 4, 3199},
	{24, "cpx31", 4, 160, 8, 6249},
	{25, "cpx41", 8, 240, 16, 12049},
	{26, "cpx51", 16, 360, 32, 23799},
	{45, "cax11", 2, 40, 4, 599},
	{93, "cax21", 4, 80, 8, 1049},
	{94, "cax31", 8, 160, 16, 2099},
	{95, "cax41", 16, 320, 32, 4099},
	{96, "ccx13", 2, 80, 8, 4299},
	{97, "ccx23", 4, 160, 16, 8599},
	{98, "ccx33", 8, 240, 32, 13849},
	{99, "ccx43", 16, 360, 64, 27599},
	{100, "ccx53", 32, 600, 128, 53349},
	{101, "ccx63", 48, 960, 192, 85349},
}

func newCatalog(now time.Time) catalog {
	c := catalog{locations: []schema.Location{
		{ID: 1, Name: "fsn1", Description: "Falkenstein DC Park 1", Country: "DE", City: "Falkenstein", Latitude: 50.47612, Longitude: 12.370071, NetworkZone: "eu-central"},
		{ID: 2, Name: "nbg1", Description: "Nuremberg DC Park 1", Country: "DE", City: "Nuremberg", Latitude: 49.452102, Longitude: 11.076665, NetworkZone: "eu-central"},
		{ID: 3, Name: "hel1", Description: "Helsinki DC Park 1", Country: "FI", City: "Helsinki", Latitude: 60.169855, Longitude: 24.938379, NetworkZone: "eu-central"},
		{ID: 4, Name: "ash", Description: "Ashburn, VA", Country: "US", City: "Ashburn, VA", Latitude: 39.045821, Longitude: -77.487073, NetworkZone: "us-east"},
		{ID: 5, Name: "hil", Description: "Hillsboro, OR", Country: "US", City: "Hillsboro, OR", Latitude: 45.54222, Longitude: -122.951924, NetworkZone: "us-west"},
		{ID: 6, Name: "sin", Description: "Singapore", Country: "SG", City: "Singapore", Latitude: 1.283333, Longitude: 103.833333, NetworkZone: "ap-southeast"},
	}}
	for _, t := range typeTable {
		c.types = append(c.types, c.newType(t.id, t.name, t.cores, t.disk, t.memory, t.cents))
	}

	for i, o := range []struct{ flavor, version string }{{"ubuntu", "24.04"}, {"debian", "12"}, {"debian", "13"}, {"rocky", "9"}} {
		for j, arch := range []string{"x86", "arm"} {
			c.images = append(c.images, schema.Image{
				ID: 161547269 + int64(2*i+j), Type: "system", Status: "available", Name: new(o.flavor + "-" + o.version),
				Description: o.flavor + " " + o.version, DiskSize: 5, Created: new(apiTime(now)), OSFlavor: o.flavor, OSVersion: new(o.version),
				Architecture: arch, RapidDeploy: true, Labels: map[string]string{},
			})
		}
	}

	c.isos = []schema.ISO{ // Hetzner has published Talos since 2025-04-23
		{ID: 122629, Name: "talos-v1.12.4-arm64.iso", Description: "Talos Linux 1.12.4 arm64", Type: "public", Architecture: new("arm")},
		{ID: 125127, Name: "talos-v1.12.4-amd64.iso", Description: "Talos Linux 1.12.4 amd64", Type: "public", Architecture: new("x86")},
	}
	return c
}

func (c *catalog) newType(id int64, name string, cores, disk int, memory float32, cents int) serverType {
	t := serverType{cents: map[string]int{}, ServerType: schema.ServerType{
		ID: id, Name: name, Description: strings.ToUpper(name), Category: "cost_optimized", Cores: cores, Memory: memory, Disk: disk,
		StorageType: "local", CPUType: "shared", Architecture: "x86",
	}}
	switch {
	case strings.HasPrefix(name, "cax"):
		t.Architecture = "arm"
	case strings.HasPrefix(name, "cpx"):
		t.Category = "regular_purpose"
	case strings.HasPrefix(name, "ccx"):
		t.Category, t.CPUType = "general_purpose", "dedicated"
	}
	for _, l := range c.locations {
		listed, ended := isListedIn(name, l)
		if !listed {
			continue
		}
		entry := schema.ServerTypeLocation{ID: l.ID, Name: l.Name, Recommended: l.ID == 1 && !ended, Available: !ended}
		if ended {
			entry.Deprecation = &schema.DeprecationInfo{
				Announced: time.Date(2025, 10, 16, 6, 0, 0, 0, time.UTC), UnavailableAfter: time.Date(2025, 12, 31, 23, 59, 59, 0, time.UTC),
			}
		}
		t.Locations, t.Prices, t.cents[l.Name] = append(t.Locations, entry), append(t.Prices, typePrice(l, cents)), cents
	}
	return t
}

// isListedIn reports whether the catalog lists a type in a location, and whether its sale has ended there.
func isListedIn(typeName string, l schema.Location) (listed, ended bool) {
	switch cpx := strings.HasPrefix(typeName, "cpx"); {
	case cpx && strings.HasSuffix(typeName, "1"):
		return true, l.Country != "US"
	case cpx:
		return l.Country != "US", false
	}
	return l.NetworkZone == europe || strings.HasPrefix(typeName, "ccx"), false
}

// serverTypeOf returns the machine's server type. If the catalog lacks it, the type is derived from the machine.
func (c *catalog) serverTypeOf(m *world.Machine) serverType {
	if i := slices.IndexFunc(c.types, func(t serverType) bool { return t.Name == m.Product }); i >= 0 {
		return c.types[i]
	}
	disk := int64(0)
	if len(m.Disks) > 0 {
		disk = m.Disks[0].SizeBytes >> 30
	}
	t := c.newType(1, m.Product, m.Cores, int(disk), float32(m.MemoryBytes)/(1<<30), 0)
	t.Architecture = map[string]string{"amd64": "x86", "arm64": "arm"}[m.Arch]
	return t
}

// findLocation finds a location by name, by its ID as text (which hcloud-go sends), or by one of its data centres (fsn1-dc14).
// It falls back to the first location, which counts as found only for an empty name.
func (c *catalog) findLocation(name string) (schema.Location, bool) {
	for _, l := range c.locations {
		if l.Name == name || strconv.FormatInt(l.ID, 10) == name || len(name) > len(l.Name) && name[:len(l.Name)+1] == l.Name+"-" {
			return l, true
		}
	}
	return c.locations[0], name == ""
}

// WithdrawImage removes a system image from the catalog. Servers that were created from it keep it.
func (cl *Cloud) WithdrawImage(name string) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.catalog.images = slices.DeleteFunc(slices.Clone(cl.catalog.images), func(i schema.Image) bool { return *i.Name == name })
}

func staticView(v any) func() any { return func() any { return v } }

func (cl *Cloud) locationItems() []listItem {
	var all []listItem
	for _, l := range cl.catalog.locations {
		all = append(all, listItem{id: l.ID, name: l.Name, view: staticView(l)})
	}
	return all
}

func (cl *Cloud) typeItems() []listItem {
	var all []listItem
	for _, t := range cl.catalog.types {
		all = append(all, listItem{id: t.ID, name: t.Name, view: staticView(t)})
	}
	return all
}

func (cl *Cloud) isoItems() []listItem {
	var all []listItem
	for _, i := range cl.catalog.isos {
		all = append(all, listItem{id: i.ID, name: i.Name, view: staticView(i), fields: map[string]string{"architecture": *i.Architecture, "type": i.Type}})
	}
	return all
}

// listHandler and getHandler serve a part of the catalog.
func listHandler(plural string, items func() []listItem) func(*cloudCall) response {
	return func(c *cloudCall) response { return listResponse(c, plural, items()) }
}

func getHandler(singular string, items func() []listItem) func(*cloudCall) response {
	return func(c *cloudCall) response {
		for _, i := range items() {
			if strconv.FormatInt(i.id, 10) == c.args[0] {
				return okResponse(map[string]any{singular: i.view()})
			}
		}
		return notFound(singular)
	}
}

package hetzner

import (
	"fmt"
	"slices"
	"strconv"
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
	IncludedTraffic struct{} `json:"included_traffic,omitzero"`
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
	for _, t := range []struct {
		id          int64
		name, cpu   string
		cores, disk int
		memory      float32
		cents       int
	}{
		{114, "cx23", "shared", 2, 40, 4, 349},
		{115, "cx33", "shared", 4, 80, 8, 549},
		{116, "cx43", "shared", 8, 160, 16, 949},
		{117, "cx53", "shared", 16, 320, 32, 1749},
		{45, "cax11", "shared", 2, 40, 4, 379},
		{93, "cax21", "shared", 4, 80, 8, 649},
		{94, "cax31", "shared", 8, 160, 16, 1249},
		{95, "cax41", "shared", 16, 320, 32, 2449},
		{96, "ccx13", "dedicated", 2, 80, 8, 1249},
		{97, "ccx23", "dedicated", 4, 160, 16, 2449},
		{98, "ccx33", "dedicated", 8, 240, 32, 4849},
	} {
		c.types = append(c.types, c.newType(t.id, t.name, t.cpu, t.cores, t.disk, t.memory, t.cents))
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

func (c *catalog) newType(id int64, name, cpu string, cores, disk int, memory float32, cents int) serverType {
	t := serverType{ServerType: schema.ServerType{
		ID: id, Name: name, Description: name, Category: "Shared vCPU", Cores: cores, Memory: memory, Disk: disk,
		StorageType: "local", CPUType: cpu, Architecture: "x86",
	}}
	if len(name) > 2 && name[:3] == "cax" {
		t.Architecture = "arm"
	}
	if cpu == "dedicated" {
		t.Category = "Dedicated vCPU"
	}
	for _, l := range c.locations {
		if l.NetworkZone != "eu-central" {
			continue
		}
		t.Locations = append(t.Locations, schema.ServerTypeLocation{ID: l.ID, Name: l.Name, Recommended: l.ID == 1, Available: true})
		t.Prices = append(t.Prices, schema.PricingServerTypePrice{
			Location: l.Name, PriceHourly: priceFromCents(float64(cents) / 624), PriceMonthly: priceFromCents(float64(cents)), IncludedTraffic: 20 << 40, PricePerTBTraffic: priceFromCents(100),
		})
	}
	return t
}

func priceFromCents(cents float64) schema.Price {
	return schema.Price{Net: fmt.Sprintf("%.4f", cents/100), Gross: fmt.Sprintf("%.10f", cents*1.19/100)}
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
	t := c.newType(1, m.Product, "shared", m.Cores, int(disk), float32(m.MemoryBytes)/(1<<30), 0)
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

func (cl *Cloud) imageItems() []listItem {
	var all []listItem
	for _, i := range cl.catalog.images {
		all = append(all, listItem{
			id: i.ID, name: *i.Name, labels: i.Labels, view: staticView(i),
			fields: map[string]string{"type": i.Type, "architecture": i.Architecture, "status": i.Status},
		})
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

// getPricing returns the prices of the server types and a few others.
func (cl *Cloud) getPricing(*cloudCall) response {
	var types []schema.PricingServerType
	for _, t := range cl.catalog.types {
		types = append(types, schema.PricingServerType{ID: t.ID, Name: t.Name, Prices: t.Prices})
	}
	return okResponse(schema.PricingGetResponse{Pricing: schema.Pricing{
		Currency:          "EUR",
		VATRate:           "19.000000",
		Image:             schema.PricingImage{PricePerGBMonth: priceFromCents(1.1)},
		ServerTypes:       types,
		LoadBalancerTypes: []schema.PricingLoadBalancerType{},
		PrimaryIPs:        []schema.PricingPrimaryIP{},
		FloatingIPs:       []schema.PricingFloatingIPType{},
		//lint:ignore SA1019 the API still sends it
		FloatingIP: schema.PricingFloatingIP{PriceMonthly: priceFromCents(300)},
		//lint:ignore SA1019 the API still sends it
		Traffic:      schema.PricingTraffic{PricePerTB: priceFromCents(0)},
		Volume:       schema.PricingVolume{PricePerGBPerMonth: priceFromCents(4.4)},
		ServerBackup: schema.PricingServerBackup{Percentage: "20.0000000000"},
	}})
}

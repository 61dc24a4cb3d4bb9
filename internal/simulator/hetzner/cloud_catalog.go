package hetzner

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// catalog is what Hetzner sells; the same for everybody.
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

	c.isos = []schema.ISO{ // Hetzner publishes Talos since 2025-04-23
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
			Location: l.Name, PriceHourly: euros(float64(cents) / 624), PriceMonthly: euros(float64(cents)), IncludedTraffic: 20 << 40, PricePerTBTraffic: euros(100),
		})
	}
	return t
}

func euros(cents float64) schema.Price {
	return schema.Price{Net: fmt.Sprintf("%.4f", cents/100), Gross: fmt.Sprintf("%.10f", cents*1.19/100)}
}

// typeOf finds the type of a machine; one that is not in the catalogue is described by the machine.
func (c *catalog) typeOf(m *world.Machine) serverType {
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

// place finds a location by name, by its id in text (which hcloud-go sends), or by a data centre of it (fsn1-dc14);
// the first one otherwise.
func (c *catalog) place(name string) (schema.Location, bool) {
	for _, l := range c.locations {
		if l.Name == name || strconv.FormatInt(l.ID, 10) == name || len(name) > len(l.Name) && name[:len(l.Name)+1] == l.Name+"-" {
			return l, true
		}
	}
	return c.locations[0], name == ""
}

func show(v any) func() any { return func() any { return v } }

func (cl *Cloud) locationItems() []item {
	var all []item
	for _, l := range cl.catalog.locations {
		all = append(all, item{id: l.ID, name: l.Name, view: show(l)})
	}
	return all
}

func (cl *Cloud) typeItems() []item {
	var all []item
	for _, t := range cl.catalog.types {
		all = append(all, item{id: t.ID, name: t.Name, view: show(t)})
	}
	return all
}

func (cl *Cloud) imageItems() []item {
	var all []item
	for _, i := range cl.catalog.images {
		all = append(all, item{
			id: i.ID, name: *i.Name, labels: i.Labels, view: show(i),
			fields: map[string]string{"type": i.Type, "architecture": i.Architecture, "status": i.Status},
		})
	}
	return all
}

func (cl *Cloud) isoItems() []item {
	var all []item
	for _, i := range cl.catalog.isos {
		all = append(all, item{id: i.ID, name: i.Name, view: show(i), fields: map[string]string{"architecture": *i.Architecture, "type": i.Type}})
	}
	return all
}

// listOf and oneOf serve a part of the catalogue.
func listOf(plural string, items func() []item) func(*cloudCall) answer {
	return func(c *cloudCall) answer { return list(c, plural, items()) }
}

func oneOf(singular string, items func() []item) func(*cloudCall) answer {
	return func(c *cloudCall) answer {
		for _, i := range items() {
			if strconv.FormatInt(i.id, 10) == c.args[0] {
				return ok(map[string]any{singular: i.view()})
			}
		}
		return notFound(singular)
	}
}

// pricing repeats the prices of the server types, and some more.
func (cl *Cloud) pricing(*cloudCall) answer {
	var types []schema.PricingServerType
	for _, t := range cl.catalog.types {
		types = append(types, schema.PricingServerType{ID: t.ID, Name: t.Name, Prices: t.Prices})
	}
	return ok(schema.PricingGetResponse{Pricing: schema.Pricing{
		Currency:          "EUR",
		VATRate:           "19.000000",
		Image:             schema.PricingImage{PricePerGBMonth: euros(1.1)},
		ServerTypes:       types,
		LoadBalancerTypes: []schema.PricingLoadBalancerType{},
		PrimaryIPs:        []schema.PricingPrimaryIP{},
		FloatingIPs:       []schema.PricingFloatingIPType{},
		//lint:ignore SA1019 the API still sends it
		FloatingIP: schema.PricingFloatingIP{PriceMonthly: euros(300)},
		//lint:ignore SA1019 the API still sends it
		Traffic:      schema.PricingTraffic{PricePerTB: euros(0)},
		Volume:       schema.PricingVolume{PricePerGBPerMonth: euros(4.4)},
		ServerBackup: schema.PricingServerBackup{Percentage: "20.0000000000"},
	}})
}

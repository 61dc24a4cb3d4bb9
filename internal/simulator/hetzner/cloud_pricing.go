package hetzner

import (
	"fmt"
	"math"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// Net prices of a month in cents, as of November 2026.
const (
	ipv4Cents       = 50
	floatingIPCents = 300
	balancerCents   = 699 // without its address
	volumeGBCents   = 5.72
	snapshotGBCents = 1.43
)

// billedHours is the number of hours after which a month costs no more.
const billedHours = 624

// priceFromCents writes a price with as many decimals as the API does.
func priceFromCents(cents float64) schema.Price {
	net := math.Round(cents*100) / 10000
	return schema.Price{Net: fmt.Sprintf("%.4f000000", net), Gross: fmt.Sprintf("%.6f0000000000", net*1.19)}
}

func typePrice(l schema.Location, cents int) schema.PricingServerTypePrice {
	traffic := uint64(20 << 40)
	if l.NetworkZone != europe {
		traffic = 1 << 40
	}
	return schema.PricingServerTypePrice{
		Location: l.Name, PriceHourly: priceFromCents(float64(cents) / billedHours), PriceMonthly: priceFromCents(float64(cents)),
		IncludedTraffic: traffic, PricePerTBTraffic: priceFromCents(100),
	}
}

// getPricing lists no price for primary IPv6 addresses, which are free.
func (cl *Cloud) getPricing(*cloudCall) response {
	p := schema.Pricing{
		Currency:          "EUR",
		VATRate:           "19.000000",
		Image:             schema.PricingImage{PricePerGBMonth: priceFromCents(snapshotGBCents)},
		LoadBalancerTypes: []schema.PricingLoadBalancerType{{ID: lb11.ID, Name: lb11.Name, Prices: cl.balancerType().Prices}},
		PrimaryIPs:        []schema.PricingPrimaryIP{{Type: "ipv4"}},
		FloatingIPs:       []schema.PricingFloatingIPType{{Type: "ipv4"}, {Type: "ipv6"}},
		//lint:ignore SA1019 the API still sends it
		FloatingIP: schema.PricingFloatingIP{PriceMonthly: priceFromCents(floatingIPCents)},
		//lint:ignore SA1019 the API still sends it
		Traffic:      schema.PricingTraffic{PricePerTB: priceFromCents(0)},
		Volume:       schema.PricingVolume{PricePerGBPerMonth: priceFromCents(volumeGBCents)},
		ServerBackup: schema.PricingServerBackup{Percentage: "20.0000000000"},
	}
	for _, t := range cl.catalog.types {
		p.ServerTypes = append(p.ServerTypes, schema.PricingServerType{ID: t.ID, Name: t.Name, Prices: t.Prices})
	}
	for _, l := range cl.catalog.locations {
		p.PrimaryIPs[0].Prices = append(p.PrimaryIPs[0].Prices, schema.PricingPrimaryIPTypePrice{
			Location: l.Name, PriceHourly: priceFromCents(float64(ipv4Cents) / billedHours), PriceMonthly: priceFromCents(ipv4Cents),
		})
		for i, cents := range []float64{floatingIPCents, 100} {
			price := schema.PricingFloatingIPTypePrice{Location: l.Name, PriceMonthly: priceFromCents(cents)}
			p.FloatingIPs[i].Prices = append(p.FloatingIPs[i].Prices, price)
		}
	}
	return okResponse(schema.PricingGetResponse{Pricing: p})
}

package main

import (
	"fmt"
	"strconv"
)

// checkCost compares the manager's costs with a sum from Hetzner's own client. The cluster must run the example
// application, and own all volumes of the project.
func (c *clusterModel) checkCost() {
	ctx, api := c.t.Context(), c.hcloud()
	prices, _, err := api.Pricing.Get(ctx)
	c.must(err)
	servers, err := api.Server.All(ctx)
	c.must(err)
	balancers, err := api.LoadBalancer.All(ctx)
	c.must(err)
	volumes, err := api.Volume.All(ctx)
	c.must(err)

	var sum float64
	addIf := func(applies bool, count int, net string) {
		price, err := strconv.ParseFloat(net, 64)
		c.must(err)
		if applies {
			sum += float64(count) * price
		}
	}
	addAddress := func(location string) {
		for _, p := range prices.PrimaryIPs[0].Pricings {
			addIf(p.Location == location, 1, p.Monthly.Net)
		}
	}
	for _, s := range servers {
		for _, p := range s.ServerType.Pricings {
			addIf(p.Location.Name == s.Location.Name, 1, p.Monthly.Net)
		}
		addAddress(s.Location.Name)
	}
	for _, b := range balancers {
		for _, p := range b.LoadBalancerType.Pricings {
			addIf(p.Location.Name == b.Location.Name, 1, p.Monthly.Net)
		}
		addAddress(b.Location.Name)
	}
	for _, v := range volumes {
		addIf(true, v.Size, prices.Volume.PerGBMonthly.Net)
	}

	c.cli("server", "sync")
	costs, err := c.manager.client.Costs(ctx)
	c.must(err)
	if want := fmt.Sprintf("%.2f", sum); costs.Fleet.Monthly.Incomplete || costs.Fleet.Monthly.Amounts[0].Net != want {
		c.t.Fatalf("the fleet costs %s, want %s", costs.Fleet.Monthly, want)
	}
	counts := map[string]int{}
	for _, item := range costs.Of(c.record().ID).Items {
		counts[item.Kind] += item.Count
	}
	const ownBalancers = 2 // for the API and the Service; the project also has an unused one
	if counts["server"] != c.size || counts["load-balancer"] != ownBalancers || counts["volume"] != len(volumes) {
		c.t.Fatalf("%s pays for %v, want %d load balancers and %d volumes", c.name, counts, ownBalancers, len(volumes))
	}
}

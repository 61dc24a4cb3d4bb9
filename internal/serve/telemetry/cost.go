package telemetry

import (
	"context"
	"strconv"

	"github.com/talos-manager/talos-manager/client"
)

// The label scope is fleet, cluster, pool, unassigned or orphaned. Scopes overlap, so a query selects one.
var (
	costDesc = newDesc("monthly_cost", "Net monthly cost of the resources whose price is known.",
		"scope", "cluster", "pool", "currency")
	costUnknownDesc = newDesc("cost_unknown_prices", "Resources that the monthly cost lacks, because they have no price.",
		"scope", "cluster", "pool")
	costIncompleteDesc = newDesc("cost_incomplete", "Whether an account's cost data is missing or outdated.",
		"scope", "cluster", "pool")
)

func (r *recordsCollector) collectCosts(ctx context.Context, set setGaugeFunc) error {
	costs, err := r.Costs(ctx)
	if err != nil {
		return err
	}
	setSum := func(sum client.CostSum, scope, cluster, pool string) {
		set(costUnknownDesc, float64(sum.Unknown), scope, cluster, pool)
		set(costIncompleteDesc, boolValue(sum.Incomplete), scope, cluster, pool)
		for _, amount := range sum.Amounts {
			net, _ := strconv.ParseFloat(amount.Net, 64) // the manager has formatted it
			set(costDesc, net, scope, cluster, pool, amount.Currency)
		}
	}
	if costs.Fleet != nil {
		setSum(costs.Fleet.Monthly, "fleet", "", "")
		setSum(costs.Unassigned.Monthly, "unassigned", "", "")
		setSum(costs.Orphaned.Monthly, "orphaned", "", "")
	}
	for _, c := range costs.Clusters {
		setSum(c.Monthly, "cluster", c.Cluster.Name, "")
		for pool, sum := range c.Pools {
			setSum(sum, "pool", c.Cluster.Name, pool)
		}
	}
	return nil
}

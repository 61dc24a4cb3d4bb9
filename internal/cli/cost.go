package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) clusterCost() *cobra.Command {
	return &cobra.Command{
		Use: "cost [CLUSTER]", Short: "Show the monthly cost of a cluster, or of the fleet",
		Long: `Show the net monthly cost of servers, addresses, load balancers and volumes. Prices are cached, and
"server sync" refreshes them. Enter the price of a dedicated server with "server price".`,
		Example: "  talos-manager cluster cost\n  talos-manager cluster cost prod",
		Args:    expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if len(args) == 0 {
				return p.showFleetCost(ctx, c)
			}
			cost, err := c.ClusterCost(ctx, args[0])
			if err != nil {
				return err
			}
			defer p.noteCostLimits(cost.Cost)
			return p.show(cost, func(t *term.Table) { writeClusterCost(t, cost) })
		}),
	}
}

func writeClusterCost(t *term.Table, cost client.ClusterCost) {
	t.Header("RESOURCE", "POOL", "COUNT", "MONTHLY")
	for _, item := range cost.Items {
		t.Row(item.Title(), item.Pool, strconv.Itoa(item.Count), item.Monthly.String())
	}
	for _, pool := range slices.Sorted(maps.Keys(cost.Pools)) {
		t.Row("(subtotal)", pool, "", cost.Pools[pool].String())
	}
	t.Row("(total)", "", "", cost.Monthly.String())
}

func (p *program) showFleetCost(ctx context.Context, c *client.Client) error {
	costs, err := c.Costs(ctx)
	if err != nil {
		return err
	}
	defer p.noteCostLimits(*cmp.Or(costs.Fleet, &client.Cost{}))
	return p.show(costs, func(t *term.Table) {
		t.Header("CLUSTER", "MONTHLY")
		for _, cost := range costs.Clusters {
			t.Row(cost.Cluster.Name, cost.Monthly.String())
		}
		if costs.Fleet != nil {
			t.Row("(unassigned)", costs.Unassigned.Monthly.String())
			t.Row("(orphaned)", costs.Orphaned.Monthly.String())
			t.Row("(total)", costs.Fleet.Monthly.String())
		}
	})
}

// noteCostLimits tells the user what a cost leaves out.
func (p *program) noteCostLimits(cost client.Cost) {
	p.Notef("%s", fleet.CostNote)
	if !cost.ReadAt.IsZero() {
		p.Notef("Hetzner Cloud was read at %s.", cost.ReadAt.Local().Format("2006-01-02 15:04 MST"))
	}
	for _, problem := range cost.Problems {
		p.Notef("warning: %s", problem)
	}
	if cost.Monthly.Unknown > 0 {
		p.Notef("To enter the price of a dedicated server: talos-manager server price SERVER PRICE")
	}
}

func (p *program) serverPrice() *cobra.Command {
	return &cobra.Command{
		Use: "price SERVER PRICE", Short: "Set the monthly price of a dedicated or manually added server",
		Long:    `Set a server's net monthly price for "cluster cost". The default currency is EUR. "unknown" clears the price.`,
		Example: "  talos-manager server price db-1 39.90\n  talos-manager server price rack-7 '45 USD'",
		Args:    expectArgs("SERVER", "PRICE"), ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			s, err := c.ChangeServer(ctx, args[0], client.ServerChange{MonthlyPrice: &args[1]})
			if err != nil {
				return err
			}
			p.Notef("the monthly price of %s is %s", s.Name, cmp.Or(s.MonthlyPrice, "unknown"))
			return p.show(s, func(*term.Table) {})
		}),
	}
}

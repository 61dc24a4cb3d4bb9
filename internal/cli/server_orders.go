package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) serverOrders() *cobra.Command {
	var cluster, drop string
	cmd := &cobra.Command{
		Use: "orders", Short: "Track the Cloud servers that the manager creates",
		Long: `An order tracks one Cloud server. Its state is "wanted" before the request to Hetzner, "sent" while a server
may exist, "created" once it does, and "joined" when that server is a node.`,
		Args: expectArgs(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			if drop != "" {
				return p.dropOrder(ctx, c, drop)
			}
			l, err := c.Orders(ctx, cluster)
			if err != nil {
				return err
			}
			p.noteIfNoMatch(len(l.Items), "orders", "")
			return p.show(l, func(t *term.Table) { writeOrders(t, l.Items) })
		}),
	}
	cmd.Flags().StringVar(&cluster, "cluster", "", "filter by cluster")
	cmd.Flags().StringVar(&drop, "drop", "", "cancel the order with this name")
	cmd.MarkFlagsMutuallyExclusive("cluster", "drop")
	p.completeFlag(cmd, "cluster", clusterNames)
	p.completeFlag(cmd, "drop", func(ctx context.Context, c *client.Client) ([]string, error) {
		l, err := c.Orders(ctx, "")
		return lists.Map(l.Items, func(o client.Order) string { return o.Name }), err
	})
	return cmd
}

func (p *program) dropOrder(ctx context.Context, c *client.Client, ref string) error {
	order, err := c.DropOrder(ctx, ref)
	if err != nil {
		return err
	}
	if order.ProviderID != "" {
		p.Notef("note: server %s remains at Hetzner, and is billed until you delete it", order.Name)
	}
	return p.show(order, func(t *term.Table) { writeOrders(t, []client.Order{order}) })
}

func writeOrders(t *term.Table, all []client.Order) {
	t.Header("NAME", "STATE", "CLUSTER", "TYPE", "LOCATION", "AGE", "PROBLEM")
	for _, o := range all {
		if !o.RetryAt.IsZero() && o.State != "dropped" {
			o.Problem += "; next try in " + term.FormatDuration(max(o.RetryAt.Sub(t.Now), time.Second))
		}
		t.Row(o.Name, t.Label(o.State, stateLabel(o.State)), o.Cluster, o.Type, o.Location, t.Age(o.CreatedAt), o.Problem)
		t.Name(o.Name)
	}
}

package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

// createCommand is one run of server create.
type createCommand struct {
	*program
	request           client.NewServers
	role, maxMonthly  string
	count             int
	dryRun, confirmed bool
	wait              waitFlags
}

func (p *program) serverCreate() *cobra.Command {
	f := &createCommand{program: p, wait: waitFlags{single: true}}
	cmd := &cobra.Command{
		Use: "create", Short: "Create Cloud servers and join them to a cluster",
		Long: `Order Hetzner Cloud servers, install Talos, and join them to a cluster. They are billed until you destroy
them. The command shows the monthly cost and asks for confirmation first; without a terminal, pass --yes. Servers are
spread across the locations. If one is sold out, the others are tried unless they cost more. New orders replace the
cluster's unfilled orders for the same role. Nothing is ordered if an install would be refused.`,
		Example: `  talos-manager server create --type cpx32 --location fsn1 --count 3 --wait
  talos-manager server create --cluster prod --role controlplane --type cpx22 --location fsn1,nbg1 --count 2 --dry-run
  talos-manager server create --type cax21 --location hel1 --name ci --yes --max-monthly 20`,
		Args: expectArgs(), ValidArgsFunction: cobra.NoFileCompletions, RunE: p.withClient(f.run),
	}

	fs := cmd.Flags()
	fs.StringVar(&f.request.Type, "type", "", "server type, such as cpx32; see \"server types\"")
	fs.StringSliceVar(&f.request.Locations, "location", nil, "one or more locations, such as fsn1,nbg1")
	fs.IntVar(&f.count, "count", 1, "number of servers, at most 100")
	fs.StringVar(&f.request.Cluster, "cluster", "", "cluster to join; default: the only one")
	fs.StringVar(&f.role, "role", client.Worker, "node role: controlplane or worker")
	fs.StringVar(&f.request.Account, "account", "", "Cloud project to bill; default: the only one")
	fs.StringVar(&f.request.Name, "name", "", "name them NAME-1, NAME-2 and so on; default: CLUSTER-worker or CLUSTER-control-plane")
	fs.StringVar(&f.maxMonthly, "max-monthly", "", "order nothing if the net monthly cost exceeds this, in the account's currency")
	fs.BoolVarP(&f.confirmed, "yes", "y", false, "accept the monthly cost without confirmation")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show the servers and their monthly cost")
	f.wait.addFlags(cmd)

	p.completeFlag(cmd, "type", serverTypeNames(&f.request.Account))
	p.completeFlag(cmd, "location", offeredLocations(&f.request.Account, &f.request.Type))
	p.completeFlag(cmd, "cluster", clusterNames)
	p.completeFlag(cmd, "account", accountNames)
	completeFlagValues(cmd, "role", client.ControlPlane, client.Worker)
	return cmd
}

func (f *createCommand) run(ctx context.Context, c *client.Client, _ []string) error {
	if err := f.completeRequest(); err != nil {
		return err
	}
	q, err := c.QuoteServers(ctx, f.request)
	if err != nil {
		return err
	}
	if f.dryRun {
		if err := f.show(q, func(t *term.Table) { writeServersQuote(t, q) }); err != nil {
			return err
		}
		return fleet.CheckMaxMonthly(fleet.Price(q.Monthly), f.maxMonthly)
	}

	if err := f.confirm(ctx, q); err != nil {
		return err
	}
	f.request.Cluster, f.request.Account, f.request.Agreed = q.Cluster, q.Account, q.Monthly
	return f.startOperations(ctx, c, []string{q.Cluster}, f.wait, func(ctx context.Context, _ string) (client.Operation, error) {
		placed, err := c.CreateServers(ctx, f.request)
		return placed.Operation, err
	})
}

// completeRequest checks the flags, and puts the count under its role.
func (f *createCommand) completeRequest() error {
	if f.request.Type == "" {
		return &term.UsageError{Text: "server create: --type is missing", Hint: "to list the types: talos-manager server types"}
	}
	if err := term.ValidateMaxMonthly("server create", f.maxMonthly); err != nil {
		return err
	}
	switch f.role {
	case client.ControlPlane:
		f.request.ControlPlanes = f.count
	case client.Worker:
		f.request.Workers = f.count
	default:
		return &term.UsageError{Text: fmt.Sprintf("server create: unknown role %q", f.role), Hint: "use controlplane or worker"}
	}
	return nil
}

// confirm names the sum, also with --yes, and asks.
func (f *createCommand) confirm(ctx context.Context, q client.Quote) error {
	t := term.NewTable(f.Err)
	writeServersQuote(t, q)
	if err := t.Flush(); err != nil {
		return err
	}
	if err := fleet.CheckMaxMonthly(fleet.Price(q.Monthly), f.maxMonthly); err != nil || f.confirmed {
		return err
	}
	if !f.IsInteractive() {
		return fleet.Errorf(fleet.Refused, "confirmation required for this cost, but there is no terminal: nothing was ordered").WithHint("add --yes to confirm")
	}
	return f.ConfirmYes(ctx, "Order "+fleet.FormatCount(len(q.Servers), "server")+"?")
}

func writeServersQuote(t *term.Table, q client.Quote) {
	plan := resourceplan.OfQuote(q)
	plan.Summary, plan.Notes = "New servers for cluster "+q.Cluster+":", append(plan.Notes, term.DescribeDuration(q))
	term.WritePlan(t, plan)
}

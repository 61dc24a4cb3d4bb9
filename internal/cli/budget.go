package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) accountBudgets() *cobra.Command {
	return &cobra.Command{
		Use: "rate-limits [ACCOUNT...]", Aliases: []string{"budget"}, Short: "Show the remaining API rate limits of accounts",
		Long: `Show how many provider API calls each account has left for restarts, rescue boots and other requests, as
counted by the manager. Operations wait while a rate limit is exhausted.`,
		Example: "  talos-manager account rate-limits\n  talos-manager account rate-limits robot -o json", Args: expectArgs("[ACCOUNT]..."),
		ValidArgsFunction: p.completeArgs(accountNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, refs []string) (err error) {
			if len(refs) == 0 {
				if refs, err = accountNames(ctx, c); err != nil {
					return err
				}
			}
			all := client.List[client.Budget]{Items: []client.Budget{}}
			for _, ref := range refs {
				l, err := c.Budgets(ctx, ref)
				if err != nil {
					return err
				}
				all.Items = append(all.Items, l.Items...)
			}
			p.NoteIfEmpty(len(all.Items), "rate limits", "only Hetzner accounts have them: talos-manager account add --name NAME")
			return p.show(all, func(t *term.Table) { writeBudgetTable(t, all.Items) })
		}),
	}
}

func writeBudgetTable(t *term.Table, all []client.Budget) {
	t.Header("ACCOUNT", "CALLS", "LEFT", "ALLOWED", "BACK", "GROUP")
	for _, b := range all {
		back := ""
		if !b.BackAt.IsZero() {
			back = "in " + term.FormatDuration(b.BackAt.Sub(t.Now))
		}
		allowed := fmt.Sprintf("%d in %s", b.Calls, term.FormatDuration(time.Duration(b.WindowSeconds)*time.Second))
		t.Row(b.Account.Name, b.What, strconv.Itoa(b.Left), allowed, back, b.Group)
	}
}

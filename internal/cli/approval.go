package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) clusterApproval() *cobra.Command {
	var on, off bool
	cmd := &cobra.Command{
		Use: "approval CLUSTER", Short: "Show or set whether a cluster requires a second person's yes",
		Long: `With approvals on, what loses data or takes a control plane away waits until a second person says yes with operation approve.
Who is alone goes on with a written reason, and all others are told. Switching approvals off needs a yes, too.`,
		Example: "  talos-manager cluster approval prod\n  talos-manager cluster approval prod --on",
		Args:    expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			var a client.Approval
			switch {
			case on && off:
				return &term.UsageError{Text: "cluster approval: --on and --off contradict each other", Hint: "leave out one of them"}
			case on || off:
				a, err = c.SetApproval(ctx, args[0], on)
			default:
				a, err = c.Approval(ctx, args[0])
			}
			if err != nil {
				return err
			}
			return p.showApproval(a)
		}),
	}
	cmd.Flags().BoolVar(&on, "on", false, "require a second person's yes")
	cmd.Flags().BoolVar(&off, "off", false, "no longer require it")
	return cmd
}

func (p *program) showApproval(a client.Approval) error {
	for _, warning := range a.Warnings {
		p.Notef("%s", term.WrapText("warning: "+warning, term.MaxTextWidth))
	}
	return p.show(a, func(t *term.Table) {
		if !a.Required {
			t.Field("second person", "not required")
			return
		}
		t.Field("second person", "required")
		t.Field("administrators", strings.Join(a.Administrators, ", "))
	})
}

// continueAlone implements operation approve --alone.
func (p *program) continueAlone(ctx context.Context, c *client.Client, ids []string, reason string, w waitFlags) error {
	if len(ids) > 1 {
		return &term.UsageError{Text: "operation approve: --alone takes one operation", Hint: "give the reason for each"}
	}
	w.single = true
	return p.continueOperation(ctx, c, ids[0], w, func(ctx context.Context, id string) (client.Operation, error) {
		return c.ContinueAlone(ctx, id, reason)
	})
}

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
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

// awaitsApproval reports whether o asks for a second person's yes. It also works for the operations of a list.
func awaitsApproval(o client.Operation) bool {
	return o.State == client.Asking && o.Step == verb.ApprovalStep
}

// approvalHint returns the two ways to go on with an operation that waits for a second person.
func approvalHint(id string) string {
	return fmt.Sprintf("a second person runs: talos-manager operation approve %s\nif you are alone: talos-manager operation approve %[1]s --alone --reason WHY", id)
}

// announceApproval tells the user at a terminal that o waits for a second person. It does not prompt, because the user who waits is
// usually the requester.
func (p *program) announceApproval(o client.Operation) {
	p.announcedApprovals = append(p.announcedApprovals, o.ID+o.Question)
	text, _, _ := strings.Cut(o.Question, " To say yes, answer ")
	p.Notef("\n%s\n%s\nWaiting. If you stop this command, the operation goes on waiting.\n", term.StripControlChars(term.WrapText(text, term.MaxTextWidth)), approvalHint(o.ID))
}

func (p *program) isAnnounced(o client.Operation) bool {
	return slices.Contains(p.announcedApprovals, o.ID+o.Question)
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

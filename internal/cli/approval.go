package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) clusterApproval() *cobra.Command {
	var on, off bool
	cmd := &cobra.Command{
		Use: "approval CLUSTER", Short: "Require approvals for destructive operations",
		Long: `With approvals enabled, an operation that deletes data or removes a control plane waits until a second user
runs "operation approve". If no approver is available, you can override the approval with --break-glass and a reason.
Disabling approvals also needs approval.`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			var a client.Approval
			switch {
			case on && off:
				return &term.UsageError{Text: "cluster approval: --on and --off are mutually exclusive", Hint: "omit one of them"}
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
	cmd.Flags().BoolVar(&on, "on", false, "require a second user's approval")
	cmd.Flags().BoolVar(&off, "off", false, "stop requiring approval")
	return cmd
}

func (p *program) showApproval(a client.Approval) error {
	for _, warning := range a.Warnings {
		p.Notef("%s", term.WrapText("warning: "+warning, term.MaxTextWidth))
	}
	return p.show(a, func(t *term.Table) {
		if !a.Required {
			t.Field("approval", "not required")
			return
		}
		t.Field("approval", "required")
		t.Field("administrators", strings.Join(a.Administrators, ", "))
	})
}

// continueAlone implements operation approve --break-glass.
func (p *program) continueAlone(ctx context.Context, c *client.Client, ids []string, reason string, w waitFlags) error {
	if len(ids) > 1 {
		return &term.UsageError{Text: "operation approve: --break-glass takes one operation", Hint: "run it once per operation, each with a reason"}
	}
	w.single = true
	return p.continueOperation(ctx, c, ids[0], w, func(ctx context.Context, id string) (client.Operation, error) {
		return c.ContinueAlone(ctx, id, reason)
	})
}

func (p *program) operationReject() *cobra.Command {
	cmd := p.operationCancel()
	cmd.Use, cmd.Short, cmd.Long = "reject OPERATION", "Reject an operation that awaits approval, and cancel it", ""
	cmd.Example = "  talos-manager operation reject ID"
	cmd.PreRunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		op, err := c.Operation(ctx, args[0])
		if err != nil || progress.AwaitsApproval(op) {
			return err
		}
		return fleet.Errorf(fleet.Conflict, "operation %s is not awaiting approval", op.ID).
			WithHint(`if it is still active, "operation cancel" stops it`)
	})
	return cmd
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (p *program) rolloutCommand() *cobra.Command {
	return p.newGroupCommand("rollout", "Pause, resume and stop rollouts",
		"Pause, resume and stop rollouts. A rollout upgrades, reconfigures or reboots a cluster node by node.\nSpecify the cluster or the operation.",
		p.newRolloutActionCommand("pause", "Pause a rollout before the next node", (*client.Client).PauseOperation),
		p.newRolloutActionCommand("resume", "Resume a paused rollout", (*client.Client).ResumeOperation),
		p.newRolloutActionCommand("stop", "Stop after the nodes in progress have finished", (*client.Client).StopOperation),
		p.rolloutSkip(),
	)
}

func (p *program) newRolloutActionCommand(name, short string, do func(*client.Client, context.Context, string) (client.Operation, error)) *cobra.Command {
	return &cobra.Command{
		Use: name + " CLUSTER", Short: short, Example: "  talos-manager rollout " + name + " prod", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clustersWithRollout(name == "resume"), false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return p.actOnRollout(ctx, c, args[0], func(id string) (client.Operation, error) { return do(c, ctx, id) })
		}),
	}
}

func (p *program) rolloutSkip() *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use: "skip CLUSTER SERVER", Short: "Skip a node that has not started", Example: "  talos-manager rollout skip prod db-1 --reason 'the nightly import runs'", Args: expectArgs("CLUSTER", "SERVER"),
		ValidArgsFunction: p.completeAfter(clustersWithRollout(false), func(ctx context.Context, c *client.Client, cluster string) ([]string, error) {
			return filteredServerNames(client.ServerFilter{Cluster: cluster, Missing: true})(ctx, c)
		}),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return p.actOnRollout(ctx, c, args[0], func(id string) (client.Operation, error) {
				return c.LeaveOut(ctx, id, client.LeftOut{Node: args[1], Why: why})
			})
		}),
	}
	cmd.Flags().StringVar(&why, "reason", "", "reason, shown with the rollout")
	return cmd
}

// actOnRollout calls do on a cluster's active roll-out, or on the operation with the ID ref, and shows the result.
func (p *program) actOnRollout(ctx context.Context, c *client.Client, ref string, do func(id string) (client.Operation, error)) error {
	id := ref
	if l, err := c.Operations(ctx, client.OperationFilter{Cluster: ref, States: []string{"active"}}); err == nil {
		i := slices.IndexFunc(l.Items, func(o client.Operation) bool { return verb.ByKind(o.Kind).IsRollout() })
		if i < 0 {
			return &client.Error{Kind: client.NotFound, Message: fmt.Sprintf("cluster %s has no active rollout", ref), Hint: "talos-manager operation list --cluster " + ref}
		}
		id = l.Items[i].ID
	} else if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != client.NotFound {
		return err
	}
	id, err := p.resolveOperation(ctx, c, id)
	if err != nil {
		return err
	}
	o, err := do(id)
	if err != nil {
		return err
	}
	return p.show(o, func(t *term.Table) { writeRolloutTable(t, o.Nodes) })
}

func writeRolloutTable(t *term.Table, all []client.Rolled) {
	for i, n := range all {
		if i == 0 {
			t.Row("NODE", "STATE", "OPERATION", "REASON")
		}
		if n.Node != "" {
			n.Name += " (node " + n.Node + ")"
		}
		t.Row(n.Name, stateLabel(n.Turn), n.Operation, n.Why)
	}
}

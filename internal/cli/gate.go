package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) gateCommand() *cobra.Command {
	return p.newGroupCommand("gate", "Manage health gates that rollouts wait for",
		`A gate is a condition that must pass before a rollout (upgrade, apply or reboot) starts the next node. It
must hold continuously for the --for period. If it does not pass within --timeout, the rollout waits for your input.`,
		gateList.build(p), p.gateSet(), p.gateRemove(), p.gateTest())
}

var gateList = listCommand[client.Gate]{
	Use:     "list CLUSTER",
	Short:   "List a cluster's gates",
	Example: "  talos-manager gate list prod",
	Names:   clusterNames,
	ListIn:  (*client.Client).Gates,
	Noun:    "gates",
	HintIn:  func(cluster string) string { return "talos-manager gate set " + cluster + " nodes" },
	Write: func(t *term.Table, all []client.Gate) {
		t.Header("GATE", "WANTS THAT", "FOR", "WITHIN")
		for _, g := range all {
			t.Row(g.Name, g.Says, g.For, g.Within)
		}
	},
}

func (p *program) gateSet() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set CLUSTER GATE", Short: "Make rollouts wait for a condition",
		Long: `Make rollouts wait for a condition. The built-in gates need no flags: nodes (all are Ready), pods (no more
are unready than before) and etcd (quorum and no alarms). Custom gates evaluate a CEL expression on Kubernetes objects,
or probe a URL. The URL must be public or belong to one of the cluster's nodes. Only the HTTP status is checked.`,
		Example: `  talos-manager gate set prod nodes
  talos-manager gate set prod shop --address https://shop.example.com/health --for 2m
  talos-manager gate set prod db --kind apps/v1/StatefulSet --namespace db --object postgres \
    --expression 'object.status.readyReplicas == object.spec.replicas'`, Args: expectArgs("CLUSTER", "GATE"),
		ValidArgsFunction: p.completeAfter(clusterNames, settableGateNames),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			g := requestFromFlags[client.NewGate](p.cmd)
			v, err := c.SetGate(ctx, args[0], args[1], g)
			if err != nil {
				return err
			}
			return gateList.showOne(p, v)
		}),
	}
	addStructFlags(cmd, client.NewGate{})
	markInputFlags(cmd.Flags(), "expression")
	completeFlagValues(cmd, "kind", "apps/v1/DaemonSet", "apps/v1/Deployment", "apps/v1/StatefulSet", "v1/Pod")
	return cmd
}

func (p *program) gateRemove() *cobra.Command {
	return &cobra.Command{
		Use: "remove CLUSTER GATE", Aliases: []string{"rm", "delete"}, Short: "Remove a gate from a cluster", Example: "  talos-manager gate remove prod shop", Args: expectArgs("CLUSTER", "GATE"),
		ValidArgsFunction: p.completeAfter(clusterNames, gateNames),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.RemoveGate(ctx, args[0], args[1]); err != nil {
				return err
			}
			p.Notef("rollouts of %s no longer wait for %s", args[0], args[1])
			return nil
		}),
	}
}

func (p *program) gateTest() *cobra.Command {
	return &cobra.Command{
		Use: "test CLUSTER", Short: "Evaluate a cluster's gates now", Long: "Evaluate a cluster's gates now. The exit code is 6 if any gate fails.",
		Example: "  talos-manager gate test prod", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			l, err := c.TestGates(ctx, args[0])
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "gates", "talos-manager gate set "+args[0]+" nodes")
			var closed []string
			for _, g := range l.Items {
				if !g.Yes {
					closed = append(closed, g.Name)
				}
			}
			err = p.show(l, func(t *term.Table) {
				t.Header("GATE", "PASSED", "OBSERVED")
				for _, g := range l.Items {
					t.Row(g.Name, cmp.Or(yesOrEmpty(g.Yes), "no"), g.Saw)
				}
			})
			if err != nil || len(closed) == 0 {
				return err
			}
			return &client.Error{Kind: client.Refused, Message: "a rollout would wait for these gates: " + strings.Join(closed, ", ")}
		}),
	}
}

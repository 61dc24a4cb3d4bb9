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
	return p.newGroupCommand("gate", "Conditions that a roll-out waits for before each node",
		`A gate is a condition that must pass before a roll-out (upgrade, apply or reboot) starts the next node. It must pass for
some time without a break (--for). If it does not pass in time (--timeout), the roll-out asks you.`,
		gateList.build(p), p.gateSet(), p.gateRemove(), p.gateTest())
}

var gateList = listCommand[client.Gate]{
	Use:     "list CLUSTER",
	Short:   "List the gates of a cluster",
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
		Use: "set CLUSTER GATE", Short: "Make roll-outs wait for a condition",
		Long: `Make roll-outs wait for a condition. The gates named nodes, pods and etcd need no flags: all nodes are Ready; no more pods are
unready than before; etcd has its quorum and no alarm. Other gates check a CEL expression on Kubernetes objects, or an
address that has to answer.
An address must be public or belong to a node of the cluster. Only the HTTP status is checked.`,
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
			p.Notef("roll-outs of %s do not wait for %s any more", args[0], args[1])
			return nil
		}),
	}
}

func (p *program) gateTest() *cobra.Command {
	return &cobra.Command{
		Use: "test CLUSTER", Short: "Evaluate the gates of a cluster now", Long: "Evaluate the gates of a cluster now. The exit code is 6 if one does not pass.",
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
				t.Header("GATE", "SAYS", "SAW")
				for _, g := range l.Items {
					t.Row(g.Name, cmp.Or(yesOrEmpty(g.Yes), "no"), g.Saw)
				}
			})
			if err != nil || len(closed) == 0 {
				return err
			}
			return &client.Error{Kind: client.Refused, Message: "a roll-out would wait for these gates: " + strings.Join(closed, ", ")}
		}),
	}
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const poolHelp = `A node pool keeps a number of identical Cloud workers, named CLUSTER-POOL-N. If a cluster has one
pool, only "pool delete" needs its name.

A change lists the monthly cost and the servers to delete, and asks for confirmation. Nodes are drained and deleted one
at a time. --yes gives up no volume: name its server with --remove or --allow-delete.

Auto-repair power-cycles a dead node once, and then replaces it, unless a second node is down too.

A paused pool orders, repairs and deletes nothing. After a restore of the manager, all pools are paused.`

// poolActions are the commands for one pool. Their flags are in addition to --dry-run and --yes.
var poolActions = map[string]action{
	"create": {
		"CLUSTER [POOL]", "type location count account add auto-repair-after config schematic label taint max-monthly wait timeout",
		`Create a node pool; the default name is "worker"`, "prod db --type cpx32 --location fsn1,nbg1 --count 3 --wait",
	},
	"scale": {
		"CLUSTER [POOL]", "count add remove allow-delete max-monthly wait timeout",
		"Scale a node pool up or down", "prod --count 5 --wait\nprod db --remove prod-db-2",
	},
	"update": {
		"CLUSTER [POOL]", "type location auto-repair-after config schematic label taint remove-label remove-taint " +
			"roll cancel-roll allow-delete max-monthly wait timeout",
		"Change the settings of a node pool, or replace its servers",
		"prod db --config postgres --taint dedicated=db:NoSchedule\nprod db --type cpx42 --roll --wait",
	},
	"delete": {"CLUSTER POOL", "keep-servers allow-delete wait timeout", "Delete a node pool and its servers", "prod db --wait"},
	"pause":  {"CLUSTER [POOL]", "", "Pause scaling, auto-repair and a roll", "prod db"},
	"resume": {"CLUSTER [POOL]", "count add remove allow-delete max-monthly wait timeout", "Resume a paused node pool", "prod db"},
	"show":   {"CLUSTER [POOL]", "wait timeout", "Show a node pool and its servers", "prod db"},
}

// changeFlags are the flags that change a pool.
var changeFlags = []string{
	"type", "location", "count", "auto-repair-after", "add", "remove", "keep-servers", "account",
	"config", "schematic", "label", "taint", "remove-label", "remove-taint", "roll", "cancel-roll",
}

func (p *program) poolCommand() *cobra.Command {
	noun := p.newGroupCommand("pool", "Create, scale and delete node pools of Cloud workers", poolHelp, p.poolList())
	noun.Aliases = []string{"nodepool", "node-pool"}
	for name, a := range poolActions {
		if name != "show" {
			a.flags += " dry-run yes"
		}
		w, all := p.newWorkersCommand()
		cmd := a.describe("pool "+name, all)
		cmd.ValidArgsFunction, cmd.RunE = p.completeAfter(clusterNames, poolNames), p.withClient(w.runAction)
		if count := cmd.Flags().Lookup("count"); count != nil {
			count.Value = absoluteCount{count.Value}
		}
		noun.AddCommand(cmd)
	}
	return noun
}

// absoluteCount refuses +1, which reads as "one more" but would scale down to one.
type absoluteCount struct{ pflag.Value }

func (v absoluteCount) Set(text string) error {
	if strings.HasPrefix(text, "+") {
		return errors.New("specify the total number of workers")
	}
	return v.Value.Set(text)
}

func poolNames(ctx context.Context, c *client.Client, cluster string) ([]string, error) {
	l, err := c.WorkerGroups(ctx, cluster)
	return lists.Map(l.Items, func(g client.WorkerGroup) string { return g.Name }), err
}

func (w *workersCommand) runAction(ctx context.Context, c *client.Client, args []string) error {
	action, cluster := w.cmd.Name(), args[0]
	if w.group = strings.Join(args[1:], ""); action == "create" {
		w.group = cmp.Or(w.group, fleet.DefaultGroup)
	}
	if slices.Contains(args, "") { // an unset shell variable must not select the only pool
		return &term.UsageError{Text: "pool " + action + ": a name is empty", Hint: w.cmd.UseLine()}
	}

	g, err := w.findGroup(ctx, c, cluster)
	switch {
	case action == "create" && fleet.KindOf(err) == fleet.NotFound:
	case err != nil:
		return err
	case action == "create":
		return fleet.Errorf(fleet.Conflict, "cluster %s already has a node pool %s", g.Cluster, g.Name).
			WithHint(`choose another name, or use "pool scale" or "pool update"`)
	case action == "show", action == "resume" && !g.Paused && !w.hasChanges():
		return w.showGroup(ctx, c, cluster)
	case action == "delete":
		w.change.Delete = !w.change.End
	case action == "pause":
		w.change.Pause = true
	case action == "resume":
		w.change.Count = &g.Count
	case !w.hasChanges():
		return &term.UsageError{Text: "pool " + action + ": no change specified", Hint: w.cmd.CommandPath() + " --help"}
	case action == "scale" && g.Paused:
		return fleet.Errorf(fleet.Refused, "node pool %s is paused", g.Name).WithHint("%s", g.Hint)
	}
	return w.applyChange(ctx, c, cluster)
}

func (w *workersCommand) hasChanges() bool {
	return slices.ContainsFunc(changeFlags, w.cmd.Flags().Changed)
}

func (p *program) poolList() *cobra.Command {
	return &cobra.Command{
		Use: "list [CLUSTER]", Aliases: []string{"ls"}, Short: "List node pools", Example: "  talos-manager pool list",
		Args: expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			clusters, _, err := listOrGet(ctx, p, args, c.Clusters, c.Cluster)
			if err != nil {
				return err
			}
			all := client.List[client.WorkerGroup]{Items: []client.WorkerGroup{}}
			for _, cluster := range clusters.Items {
				l, err := c.WorkerGroups(ctx, cluster.ID)
				if err != nil {
					return err
				}
				all.Items = append(all.Items, l.Items...)
			}
			p.NoteIfEmpty(len(all.Items), "node pools", "")
			return p.show(all, func(t *term.Table) {
				t.Header("CLUSTER", "NAME", "TYPE", "LOCATION", "AUTO-REPAIR", "READY")
				for _, g := range all.Items {
					t.Row(g.Cluster, g.Name, g.Type, strings.Join(g.Locations, ","), g.ReplaceAfter, g.Summary)
				}
			})
		}),
	}
}

// clusterWorkers returns the released form of the pool commands, whose flags select the action.
func (p *program) clusterWorkers() *cobra.Command {
	w, cmd := p.newWorkersCommand()
	cmd.Flags().StringVar(&w.group, "group", fleet.DefaultGroup, "name of the node pool")
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if w.hasChanges() {
			return w.applyChange(ctx, c, args[0])
		}
		if cmd.Flags().Changed("group") || w.wait.wait {
			return w.showGroup(ctx, c, args[0])
		}
		l, err := c.WorkerGroups(ctx, args[0])
		if err != nil {
			return err
		}
		p.NoteIfEmpty(len(l.Items), "node pools", "")
		return p.show(l, func(t *term.Table) { writeGroups(t, l.Items...) })
	})
	return hidden(cmd)
}

// newWorkersCommand returns a command with the flags of all pool commands.
func (p *program) newWorkersCommand() (*workersCommand, *cobra.Command) {
	w := &workersCommand{program: p, wait: waitFlags{single: true}}
	cmd := &cobra.Command{
		Use: "workers CLUSTER", Short: "Show or change node pools", Long: poolHelp,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	f, change := cmd.Flags(), &w.change
	f.StringVar(&change.Type, "type", "", "type of new servers, such as cpx32")
	f.StringSliceVar(&change.Locations, "location", nil, "locations to spread new servers over, such as fsn1,nbg1")
	f.IntVar(&w.count, "count", 0, "number of workers")
	f.StringVar(&change.ReplaceAfter, "auto-repair-after", "", "replace a node that is dead this long, or never; initially 30m")
	f.StringSliceVar(&change.Add, "add", nil, "add this existing Cloud worker to the pool")
	f.StringSliceVar(&change.Remove, "remove", nil, "delete this member")
	f.StringSliceVar(&w.allowDelete, "allow-delete", nil, "with --yes: members whose volumes may be deleted or stranded")
	f.BoolVar(&change.End, "keep-servers", false, "keep the servers as ordinary workers; they are still billed")
	f.StringVar(&change.Account, "account", "", "Cloud project; default: the project of the cluster's servers")
	f.StringVar(&change.Monthly, "max-monthly", "", "with --yes: refuse if the pool's net monthly cost exceeds this")
	f.BoolVarP(&w.confirmed, "yes", "y", false, "skip the confirmation prompt")
	f.BoolVar(&w.dryRun, "dry-run", false, "only show what would be ordered and deleted, and the cost")
	f.BoolVar(&change.Roll, "roll", false, "replace all members with new servers, one at a time")
	f.BoolVar(&change.CancelRoll, "cancel-roll", false, "replace no further members")
	w.addSettingsFlags(cmd)
	w.wait.addFlags(cmd)
	p.completeFlag(cmd, "account", accountNames)
	p.completeFlag(cmd, "type", serverTypeNames(&change.Account))
	p.completeFlag(cmd, "location", offeredLocations(&change.Account, &change.Type))
	completeFlagValues(cmd, "auto-repair-after", "30m", "2h", "never")
	p.markServerFlag(cmd, "add", clusterServer)
	p.markServerFlag(cmd, "remove", clusterServer)
	p.markServerFlag(cmd, "allow-delete", clusterServer)
	return w, cmd
}

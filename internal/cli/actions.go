package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// action describes a NOUN VERB command whose released form selects it with an argument or a flag: "firewall enable
// prod" was "cluster firewall prod on". Both run the same code, and fleet.Renames connects them.
type action struct {
	args    string
	flags   string // the names of the released flags that it takes, or allFlags
	short   string
	example string // the arguments of each example, one per line
}

const allFlags = "*"

var actions = map[string]action{
	"approval show":    {"CLUSTER", "", "Show whether a cluster requires approvals", "prod"},
	"approval enable":  {"CLUSTER", "", "Require a second user's approval for destructive operations", "prod"},
	"approval disable": {"CLUSTER", "", "Stop requiring approvals", "prod"},
	"etcd disarm":      {"CLUSTER", "", "Clear the alarms of all etcd members", "prod"},
	"firewall show":    {"CLUSTER", "", "Show which ports are open, and to whom", "prod"},
	"firewall enable": {
		"CLUSTER", allFlags, "Enable the firewall, or change its rules: open or close a port",
		"prod --port 443 --wait\nprod --talos-cidr 203.0.113.0/24 --remove-port web --dry-run\n" +
			"prod --port 'metrics: tcp 9100 from cluster on all'",
	},
	"firewall disable": {"CLUSTER", allFlags, "Open all ports, and keep the rules for later", "prod --yes"},
	"firewall check":   {"CLUSTER", "", "Test ports and the paths between nodes; exit 6 on a problem", "prod"},
	"order list":       {"", "cluster", "List open orders, and why an order failed", "--cluster prod"},
	"order cancel":     {"ORDER", "", "Cancel an order; an existing server stays and is billed", "prod-worker-4"},
	"orphan list":      {"[ACCOUNT]", "", "List orphaned resources with their monthly cost", "cloud"},
	"orphan adopt":     {"[ACCOUNT] NAME", "yes", "Adopt an orphaned server, which keeps running", "prod-worker-4"},
	"orphan delete": {
		"[ACCOUNT] NAME", "yes wait timeout ignore-unreachable",
		"Delete an orphaned server, volume, load balancer or network", "prod-worker-4 --wait",
	},
	"server poweron":     {"SERVER...", allFlags, "Power on servers", "worker-1 --wait"},
	"server poweroff":    {"SERVER...", allFlags, "Cut the power of servers, without draining them", "worker-1"},
	"server power-cycle": {"SERVER...", allFlags, "Hard-reset servers, without draining them", "worker-1 --wait"},
	"service start":      {"NODE SERVICE", "", "Start the service of a system extension", "worker-1 ext-tailscale"},
	"service stop":       {"NODE SERVICE", "", "Stop the service of a system extension", "worker-1 ext-tailscale"},
	"service restart":    {"NODE SERVICE", "", "Restart the kubelet or an extension's service", "worker-1 kubelet"},
}

// applyRenames adds the actions to the tree, and keeps the released names of commands working but hidden.
func (p *program) applyRenames(root *cobra.Command) {
	for _, r := range fleet.Renames {
		a, isAction := actions[r.Current]
		if !isAction {
			cmd := commandAt(root, r.Current)
			cmd.Aliases = append(cmd.Aliases, lastWord(r.Released))
			continue
		}

		released, name := commandAt(root, r.Released), strings.Fields(r.Current)[0]
		noun := subcommand(root, name)
		if noun == nil {
			noun = p.newGroupCommand(name, released.Short, released.Long)
			noun.Example = released.Example
			root.AddCommand(noun)
		}
		selector := released.Flags().Lookup(strings.TrimPrefix(r.Word, "--"))
		if selector != nil && noun == released.Parent() { // the rest of the command is current
			selector.Hidden = true
		} else {
			released.Hidden = true
		}
		noun.AddCommand(a.newCommand(r, released, selector))
	}
}

// describe returns a command with the help, arguments and flags of the action.
func (a action) describe(path string, released *cobra.Command) *cobra.Command {
	prefix, names := "  talos-manager "+path+" ", strings.Fields(a.args)
	cmd := &cobra.Command{
		Use: strings.TrimSpace(lastWord(path) + " " + a.args), Short: a.short, Long: a.short + ".\n\n" + released.Long,
		Example: prefix + strings.ReplaceAll(a.example, "\n", "\n"+prefix), Args: expectArgs(names...),
	}
	released.Flags().VisitAll(func(f *pflag.Flag) {
		if a.flags == allFlags || slices.Contains(strings.Fields(a.flags), f.Name) {
			cmd.Flags().AddFlag(f)
		}
	})
	return cmd
}

// newCommand returns the action's command. selector is the released flag that selects the action, or nil.
func (a action) newCommand(r fleet.Rename, released *cobra.Command, selector *pflag.Flag) *cobra.Command {
	cmd := a.describe(r.Current, released)
	withWord := func(args []string) []string {
		switch {
		case selector != nil || r.Word == "" || len(args) == 0:
			return args
		case strings.Contains(a.args, " "): // NODE restart SERVICE
			return slices.Insert(slices.Clone(args), 1, r.Word)
		}
		return append(slices.Clone(args), r.Word)
	}
	run, complete := released.RunE, released.ValidArgsFunction
	if completeValue, ok := released.GetFlagCompletionFunc(strings.TrimPrefix(r.Word, "--")); ok {
		complete = completeValue
	}
	cmd.ValidArgsFunction = func(c *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return complete(c, withWord(args), word)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch last := len(args) - 1; {
		case selector == nil:
		case selector.NoOptDefVal != "":
			must(selector.Value.Set(selector.NoOptDefVal))
		case args[last] == "": // it would turn the action into a list, which succeeds
			return cmd.Args(cmd, nil)
		default:
			must(selector.Value.Set(args[last]))
			args = args[:last]
		}
		released.SetContext(cmd.Context())
		return run(released, withWord(args))
	}
	return cmd
}

// currentAliases returns a command's aliases without its released name.
func currentAliases(cmd *cobra.Command) []string {
	return slices.DeleteFunc(slices.Clone(cmd.Aliases), func(alias string) bool {
		return slices.ContainsFunc(fleet.Renames, func(r fleet.Rename) bool {
			return r.Current == commandName(cmd) && fleet.EditDistance(lastWord(r.Released), alias) <= 1 // or modernize
		})
	})
}

package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// logsCommand returns log search under the name that kubectl, talosctl and flyctl have, with a node and a service as arguments.
func (p *program) logsCommand() *cobra.Command {
	cmd := p.logSearch()
	cmd.Use, cmd.Short = "logs [NODE] [SERVICE]", "Print node and service logs"
	cmd.Long = `Print the most recent node logs from the manager's log store: see "log search" and docs/guides/logs.md.

With NODE and SERVICE, logs are read directly from the node, so no log store is needed unless you use a filter or an
output format. If the manager stores no logs, SERVICE defaults to kubelet.
As in talosctl, you can also select nodes with -n.`
	cmd.Example = `  talos-manager logs --follow
  talos-manager logs worker-1 --since 1h
  talos-manager logs worker-1 kubelet --limit 20
  talos-manager logs etcd -n control-plane-1,control-plane-2`
	cmd.Args = expectArgs("[NODE]", "[SERVICE]")
	flags := cmd.Flags()
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if nodes, _ := flags.GetStringSlice("nodes"); len(nodes) > 0 && len(args) == 0 {
			args = nodes[:1]
		}
		return p.completeAfter(serverNames, serviceNames(""))(cmd, args, word)
	}

	search := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		isFiltered := slices.ContainsFunc(p.givenFilters(), func(flag string) bool { return !slices.Contains([]string{"--nodes", "--follow"}, flag) })
		meanings := []string{"nodes", "service"}
		if len(args) == 1 && flags.Changed("nodes") {
			meanings = meanings[1:]
		}
		for i, arg := range args {
			if err := flags.Set(meanings[i], arg); err != nil {
				return &term.UsageError{Text: err.Error()}
			}
		}

		canReadLive := flags.Changed("nodes") && !isFiltered && p.Output == "table"
		services, _ := flags.GetStringSlice("service")
		readLive := p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			nodes, _ := flags.GetStringSlice("nodes") // withClient has resolved ambiguous names
			o := client.NodeLogOptions{Source: services[0]}
			o.Last, _ = flags.GetInt("limit")
			o.Follow, _ = flags.GetBool("follow")
			return p.printLogs(ctx, c, nodes, o)
		})
		if canReadLive && len(services) == 1 {
			return readLive(cmd, nil)
		}

		err := search(cmd, nil)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Kind == client.Conflict { // the manager stores no logs
			if canReadLive && len(services) == 0 {
				p.Notef("showing the kubelet log; for another, add a SERVICE such as kernel or etcd")
				services = []string{"kubelet"}
				return readLive(cmd, nil)
			}
			e.Hint += "; or read from a node: talos-manager logs NODE kubelet"
		}
		return err
	}
	return cmd
}

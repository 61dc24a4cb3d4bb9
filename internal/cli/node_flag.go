package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// addNodesFlag lets a command whose first arguments are nodes also take them as talosctl does: -n 10.0.1.1,10.0.1.2.
func (p *program) addNodesFlag(cmd *cobra.Command) {
	nodes := cmd.Flags().StringSliceP("nodes", "n", nil, "comma-separated node names or addresses, instead of the NODE argument")
	p.completeFlag(cmd, "nodes", serverNames)

	checkArgs, run, complete := cmd.Args, cmd.RunE, cmd.ValidArgsFunction
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, slices.Concat(slices.Compact(*nodes), args), word) // cobra parses flags twice for a completion
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error { return checkArgs(cmd, slices.Concat(*nodes, args)) }
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, slices.Concat(*nodes, args)) }
}

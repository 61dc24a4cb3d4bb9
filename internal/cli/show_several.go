package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// acceptSeveralNames lets the last argument of a show command be repeated. The command runs once for each name.
func (p *program) acceptSeveralNames(cmd *cobra.Command) {
	fixed := len(strings.Fields(cmd.Use)) - 2 // arguments before the names, such as the layer of patches
	if fixed < 0 || strings.HasSuffix(cmd.Use, "]") {
		return
	}
	cmd.Use += "..."
	cmd.Args = expectArgs(strings.Fields(cmd.Use)[1:]...)

	run, complete := cmd.RunE, cmd.ValidArgsFunction
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == fixed+1 {
			return run(cmd, args)
		}
		return p.showEach(cmd, args[fixed:], func(name string) error { return run(cmd, append(slices.Clone(args[:fixed]), name)) })
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, args[:min(fixed, len(args))], word)
	}
}

// showEach shows all names that exist, and fails with the exit code of the first that does not. JSON is one list of items. Texts
// get a heading as from head and tail, because machine configs and patches do not say whose they are.
func (p *program) showEach(cmd *cobra.Command, names []string, show func(name string) error) error {
	if p.Output != "table" {
		p.collected = &client.List[any]{Items: []any{}}
	}
	code := 0
	for i, name := range names {
		if p.collected == nil {
			if i > 0 {
				fmt.Fprintln(p.Out)
			}
			fmt.Fprintf(p.Out, "==> %s <==\n", term.StripControlChars(name))
		}
		code = cmp.Or(code, p.reportError(cmd.Context(), show(name)))
		if err := cmd.Context().Err(); err != nil {
			return err
		}
	}

	if p.collected != nil && len(p.collected.Items) > 0 {
		if err := p.PrintData(p.collected); err != nil {
			return err
		}
	}
	if code != 0 {
		return term.ExitStatus(code)
	}
	return nil
}

package cli

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

const referencePage = "../../docs/reference/cli.md"

var update = flag.Bool("update", false, "rewrite the CLI reference")

func TestTheCLIReferenceIsCurrent(t *testing.T) {
	t.Parallel()
	want := cliReference(fullTree())
	if *update {
		if err := os.WriteFile(referencePage, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, referencePage) != want {
		t.Error("the CLI reference is out of date: go test ./internal/cli -run CLIReference -update")
	}
}

// fullTree returns the root command with the commands that cobra adds when it runs.
func fullTree() *cobra.Command {
	root := newSilentProgram().root()
	root.InitDefaultCompletionCmd()
	return root
}

func cliReference(root *cobra.Command) string {
	const fence, width = "```", 100
	var index, body strings.Builder
	for _, g := range helpGroups[root.Name()] {
		fmt.Fprintf(&index, "| **%s** | |\n", strings.TrimSuffix(g.title, ":"))
		for name := range strings.FieldsSeq(g.names) {
			noun := subcommand(root, name)
			fmt.Fprintf(&index, "| [`%s`](#%[1]s) | %s |\n", name, noun.Short)
			for _, c := range allCommands(noun) {
				if isHidden(c) {
					continue
				}
				var help strings.Builder
				writeHelp(&help, c, width)
				text, _, _ := strings.Cut(help.String(), "\nGlobal Flags:")
				heading := strings.Repeat("#", len(strings.Fields(c.CommandPath())))
				fmt.Fprintf(&body, "\n%s %s\n\n%stext\n%s%[3]s\n", heading, commandName(c), fence, text)
			}
		}
	}
	return "# CLI reference\n\nEvery command with its flags, generated from `--help`.\n\n" +
		"| Command | Purpose |\n|---|---|\n" + index.String() +
		"\n## Global flags\n\n" + fence + "text\n" + reflow(conventionsHelp, width) + "\n\n" +
		formatHelpList(flagItems(root.PersistentFlags()), width) + "\n" + fence + "\n" +
		"\n## Exit codes\n\n" + fence + "text\n" + exitCodesHelp + "\n" + fence + "\n" + body.String()
}

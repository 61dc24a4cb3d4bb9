package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Cobra's help does not wrap, and shows text in backquotes as a flag's type. So the help is laid out here.

const (
	maxHelpWidth = 120 // longer lines are hard to read
	// maxHelpTermWidth limits the column of commands and flags. The text of a longer one begins on the next line.
	maxHelpTermWidth = 24
)

// setHelp makes the help of root and its subcommands fit the terminal.
func (p *program) setHelp(root *cobra.Command) {
	width := min(cmp.Or(term.Width(p.Out), term.MaxTextWidth), maxHelpWidth)
	// help searches if the words after cmd name no subcommand.
	help := func(cmd *cobra.Command, words []string) {
		switch w := cmd.OutOrStdout(); {
		case len(words) == 0 || !cmd.HasSubCommands():
			writeHelp(w, cmd, width)
		case words[0] == "all":
			writeAllCommands(w, root, width)
		case words[0] == "exit-codes":
			fmt.Fprintln(w, exitCodesHelp)
		default:
			fmt.Fprintln(w, fleet.Capitalize(unknownCommandError(cmd, words).Hint))
		}
	}
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { help(cmd, cmd.Flags().Args()) })
	root.InitDefaultHelpCmd()
	helpCmd := subcommand(root, "help")
	helpCmd.Use, helpCmd.Long = "help [COMMAND|WORD|all|exit-codes]", ""
	helpCmd.Short, helpCmd.Example = "Show help for a command, or search for one", "  talos-manager help restore etcd"
	helpCmd.Run = func(_ *cobra.Command, args []string) {
		cmd, rest, _ := root.Find(nounFirst(root, args)) // the root takes any arguments
		help(cmd, rest)
	}
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		writeHelp(cmd.OutOrStderr(), cmd, width)
		return nil
	})
}

func writeHelp(w io.Writer, cmd *cobra.Command, width int) {
	fmt.Fprintln(w, reflow(cmp.Or(cmd.Long, cmd.Short+"."), width))
	section := func(title, text string) {
		if text != "" {
			fmt.Fprintf(w, "\n%s\n%s\n", title, text)
		}
	}

	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage = cmd.CommandPath() + " COMMAND"
	}
	section("Usage:", "  "+strings.ReplaceAll(term.WrapText(usage, width-4), "\n", "\n    "))
	if !cmd.HasParent() {
		writeCommandGroups(w, cmd, dailyCommands, width)
		fmt.Fprintln(w, rootHelpFooter)
		return
	}
	if aliases := currentAliases(cmd); len(aliases) > 0 {
		section("Aliases:", "  "+strings.Join(aliases, ", "))
	}
	section("Examples:", wrapExamples(cmd.Example, width))
	writeCommandGroups(w, cmd, groupsOf(cmd), width)
	section("Flags:", formatHelpList(flagItems(cmd.LocalFlags()), width))
	section("Global Flags:", formatHelpList(flagItems(cmd.InheritedFlags()), width))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "\nMore about a command: %s COMMAND --help\n", cmd.CommandPath())
	}
}

func writeAllCommands(w io.Writer, root *cobra.Command, width int) {
	fmt.Fprintln(w, reflow(conventionsHelp, width))
	writeCommandGroups(w, root, groupsOf(root), width)
	fmt.Fprintf(w, "\nGlobal Flags:\n%s\n", formatHelpList(flagItems(root.PersistentFlags()), width))
}

// groupsOf returns the groups of a command's subcommands. The last group holds all ungrouped ones.
func groupsOf(cmd *cobra.Command) []helpGroup {
	groups, rest := helpGroups[commandName(cmd)], helpGroup{title: "Commands:"}
	for _, sub := range cmd.Commands() {
		hasIt := func(g helpGroup) bool { return slices.Contains(strings.Fields(g.names), sub.Name()) }
		if sub.IsAvailableCommand() && !slices.ContainsFunc(groups, hasIt) {
			rest.names += " " + sub.Name()
		}
	}
	return append(slices.Clone(groups), rest)
}

func writeCommandGroups(w io.Writer, cmd *cobra.Command, groups []helpGroup, width int) {
	for _, g := range groups {
		if items := commandItems(cmd, g); len(items) > 0 {
			fmt.Fprintf(w, "\n%s\n%s\n", g.title, formatHelpList(items, width))
		}
	}
}

// reflow wraps each paragraph anew. A paragraph with indented lines, such as a list or a command, stays as it is.
func reflow(text string, width int) string {
	paragraphs := strings.Split(strings.TrimSpace(text), "\n\n")
	for i, paragraph := range paragraphs {
		if !strings.Contains("\n"+strings.ReplaceAll(paragraph, "\t", " "), "\n ") {
			paragraphs[i] = term.WrapText(strings.ReplaceAll(paragraph, "\n", " "), width)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// exampleWordPattern matches a shell word together with the quotes and command substitutions in it.
var exampleWordPattern = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|\S)+`)

// wrapExamples continues long commands with a backslash, so that they can still be pasted.
func wrapExamples(examples string, width int) string {
	var out []string
	for line := range strings.SplitSeq(examples, "\n") {
		if utf8.RuneCountInString(line) <= width || strings.Contains(line, "# ") { // a comment cannot be continued
			out = append(out, line)
			continue
		}
		wrapped := term.WrapWords(line, width-len(`     \`), splitKeepingFlagValues)
		out = append(out, "  "+strings.ReplaceAll(wrapped, "\n", " \\\n    "))
	}
	return strings.Join(out, "\n")
}

// splitKeepingFlagValues splits a command line into words, but treats a flag and its value as one.
func splitKeepingFlagValues(line string) (words []string) {
	afterFlag := false
	for _, word := range exampleWordPattern.FindAllString(line, -1) {
		isFlag := strings.HasPrefix(word, "-")
		if afterFlag && !isFlag {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
		}
		afterFlag = isFlag
	}
	return words
}

// helpItem is a command or a flag, and what it does.
type helpItem struct{ term, text string }

func commandItems(parent *cobra.Command, group helpGroup) (items []helpItem) {
	for name := range strings.FieldsSeq(group.names) {
		c := subcommand(parent, name)
		if c == nil { // cobra adds completion only when it runs
			continue
		}
		text := c.Short
		if word := c.Annotations[usualWordAnnotation]; word != "" {
			text += " (alias: " + word + ")"
		}
		items = append(items, helpItem{fmt.Sprintf("%-12s", name), text})
	}
	return items
}

func flagItems(flags *pflag.FlagSet) (items []helpItem) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		item := helpItem{strings.TrimSpace("--" + f.Name + " " + flagTypeName(f)), f.Usage}
		if f.Shorthand != "" {
			item.term = "-" + f.Shorthand + ", " + item.term
		}
		if !slices.Contains([]string{"", "false", "0", "0s", "-1", "[]"}, f.DefValue) {
			item.text += " (default " + strings.ReplaceAll(strings.Trim(f.DefValue, "[]"), ",", ", ") + ")"
		}
		items = append(items, item)
	})
	return items
}

func flagTypeName(f *pflag.Flag) string {
	switch name := f.Value.Type(); name {
	case "bool":
		return ""
	case "stringArray", "stringSlice", "stringToString":
		return "strings"
	default:
		return strings.TrimSuffix(strings.TrimPrefix(name, "u"), "64") // uint64 is shown as int
	}
}

// formatHelpList lays items out in two columns.
func formatHelpList(items []helpItem, width int) string {
	column := 0
	for _, item := range items {
		column = max(column, min(len(item.term), maxHelpTermWidth))
	}
	indent := "\n" + strings.Repeat(" ", column+4)

	var lines []string
	for _, item := range items {
		line := fmt.Sprintf("  %-*s  ", column, item.term)
		if len(item.term) > column {
			line = "  " + item.term + indent
		}
		lines = append(lines, line+strings.ReplaceAll(term.WrapText(item.text, width-column-4), "\n", indent))
	}
	return strings.Join(lines, "\n")
}

package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// kubectl and talosctl put the verb first. nounFirst turns such a command line into ours, so the commands get and describe run
// only if the noun is missing or unknown.

func getCommand() *cobra.Command {
	return newVerbFirstCommand("get", "List resources, as in kubectl: get servers",
		`"get NOUN" is the same as "NOUN list", with all its flags. The noun may be plural, and "nodes" means servers.`,
		"  talos-manager get servers -o wide\n  talos-manager get server worker-1 --watch")
}

func describeCommand() *cobra.Command {
	return newVerbFirstCommand("describe", "Show resources, as in kubectl: describe server NAME",
		`"describe NOUN" is the same as "NOUN show", with all its flags. The noun may be plural, and "nodes" means servers.`,
		"  talos-manager describe server worker-1\n  talos-manager describe cluster prod")
}

func newVerbFirstCommand(verb, short, long, example string) *cobra.Command {
	nouns := func(cmd *cobra.Command) (names []string) {
		for _, c := range allCommands(cmd.Root()) {
			if !c.Hidden && subcommandFor(c, verb) != nil {
				names = append(names, c.Name())
			}
		}
		slices.Sort(names)
		return names
	}
	return &cobra.Command{
		Use: verb + " NOUN [NAME...]", Short: short, Long: long, Example: example, Args: cobra.ArbitraryArgs,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // they are the noun's
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nouns(cmd), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			u := &term.UsageError{Text: cmd.CommandPath() + ": NOUN is missing", Hint: "choose from " + strings.Join(nouns(cmd), ", ")}
			if len(args) > 0 {
				u.Text = fmt.Sprintf("%s: unknown resource type %q", cmd.CommandPath(), args[0])
			}
			return u
		},
	}
}

// The subcommands of server that also work below node. None of them deletes data.
var (
	nodeQueries = []string{"list", "ls", "get", "show", "describe"}
	nodeActions = []string{"cordon", "uncordon", "drain", "reboot", "upgrade"}
)

// nounFirst turns "get servers" into "server list", "describe server/db-1" into "server show db-1", and "node list" into
// "server list". Other command lines stay as they are.
func nounFirst(root *cobra.Command, args []string) []string {
	if last := len(args) - 1; last > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) { // the last word is being typed
		return slices.Concat(args[:1], nounFirst(root, args[1:last]), args[last:])
	}
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.Parent() != root {
		return args
	}

	for i, word := range rest {
		if !isPositional(root, rest, i) {
			continue
		}
		var start []string
		switch cmd.Name() {
		case "get", "describe":
			start = commandForNoun(root, cmd.Name(), word)
			listsPatches := slices.Equal(start[:min(2, len(start))], []string{"patch", "list"})
			if listsPatches && len(start[2:])+countPositional(root, rest[i+1:]) > 1 { // LAYER PATCH, as released
				start[1] = "show"
			}
		case "node":
			isFirst := countPositional(root, rest[:i]) == 0 // "node cancel reboot" must not reboot
			if slices.Contains(nodeQueries, word) || isFirst && slices.Contains(nodeActions, word) {
				start = []string{"server", word}
			}
		}
		if start != nil {
			later := rest[i+1:]
			if noun, _, named := strings.Cut(word, "/"); named { // get server/a server/b
				later = lists.Map(later, func(arg string) string { return strings.TrimPrefix(arg, noun+"/") })
			}
			return slices.Concat(start, rest[:i], later)
		}
	}
	return args
}

// isPositional reports whether words[i] is neither a flag nor the value of a global flag.
func isPositional(root *cobra.Command, words []string, i int) bool {
	if i > 0 {
		name, isLong := strings.CutPrefix(words[i-1], "--")
		if name == "-o" || isLong && root.PersistentFlags().Lookup(name) != nil {
			return false
		}
	}
	return !strings.HasPrefix(words[i], "-")
}

func countPositional(root *cobra.Command, words []string) (n int) {
	for i := range words {
		if isPositional(root, words, i) {
			n++
		}
	}
	return n
}

// commandForNoun returns the words of our command for "VERB NOUN" or "VERB NOUN/NAME", or nil if there is no such noun.
func commandForNoun(root *cobra.Command, verb, word string) []string {
	noun, name, _ := strings.Cut(word, "/")
	if isFormOf(noun, "node") {
		noun = "server"
	}
	for _, c := range allCommands(root) {
		isNoun := slices.ContainsFunc(append([]string{c.Name()}, c.Aliases...), func(singular string) bool { return isFormOf(noun, singular) })
		if !isNoun || subcommandFor(c, "get") == nil {
			continue
		}
		if sub := subcommandFor(c, verb); sub != nil { // otherwise the noun says what it has instead
			verb = sub.Name()
		}
		return slices.Concat(strings.Fields(c.CommandPath())[1:], dropEmpty([]string{verb, name}))
	}
	return nil
}

// isFormOf reports whether word is singular or its plural, with or without hyphens.
func isFormOf(word, singular string) bool {
	word, singular = strings.ReplaceAll(strings.ToLower(word), "-", ""), strings.ReplaceAll(singular, "-", "")
	return word == singular || word == singular+"s" || word == singular+"es"
}

// subcommandFor returns the command of a noun that does what get or describe does in kubectl, or nil.
func subcommandFor(noun *cobra.Command, verb string) *cobra.Command {
	if list := subcommand(noun, "list"); list != nil && verb == "get" {
		return list
	}
	return subcommand(noun, "show")
}

func subcommand(parent *cobra.Command, name string) *cobra.Command {
	for _, c := range parent.Commands() {
		if c.Name() == name {
			return c
		}
	}
	return nil
}

// commandAt returns the command with a path such as "server list", or nil.
func commandAt(root *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		if root = subcommand(root, name); root == nil {
			break
		}
	}
	return root
}

func lastWord(path string) string { return path[strings.LastIndex(path, " ")+1:] }

// allCommands returns c and all commands below it.
func allCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

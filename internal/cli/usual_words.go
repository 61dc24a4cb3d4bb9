package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// usualWordAnnotation is the key of a command's annotation that holds its usual word.
const usualWordAnnotation = "usual-word"

// addUsualWords gives commands with a name of our own the word that people know from other tools, as an alias. Unlike
// abbreviations such as ls, these aliases are listed in the help of the parent command, and completed.
func addUsualWords(root *cobra.Command) {
	for path, word := range map[string]string{
		"config":       "patch-set",
		"token delete": "revoke",
		"seal-key":     "encryption-key",
	} {
		addUsualWord(commandAt(root, path), word)
	}

	for _, noun := range allCommands(root) {
		list, show := subcommand(noun, "list"), subcommand(noun, "show")
		switch {
		case noun.Name() == "patch" && show != nil: // patch get was released before patch list
			addUsualWord(show, "describe")
			show.Aliases = append(show.Aliases, "get")
		case list != nil && show != nil:
			addUsualWord(list, "get")
			addUsualWord(show, "describe")
		case list != nil:
			if subcommand(noun, "download") == nil { // its released name is get
				addUsualWord(list, "get")
			}
			list.SuggestFor = []string{"show", "describe"}
		case show != nil:
			addUsualWord(show, "describe")
			show.Aliases, show.SuggestFor = append(show.Aliases, "get"), []string{"list", "ls"}
		}
	}
}

func addUsualWord(cmd *cobra.Command, word string) {
	cmd.Aliases = append(cmd.Aliases, word)
	cmd.Annotations = map[string]string{usualWordAnnotation: word}
	cmd.Parent().ValidArgsFunction = completeUsualWords
}

// completeUsualWords adds to cobra's completions, which have only the names of subcommands.
func completeUsualWords(parent *cobra.Command, args []string, prefix string) (all []cobra.Completion, _ cobra.ShellCompDirective) {
	for _, c := range parent.Commands() {
		if word := c.Annotations[usualWordAnnotation]; word != "" && len(args) == 0 && strings.HasPrefix(word, prefix) {
			all = append(all, cobra.CompletionWithDesc(word, c.Short))
		}
	}
	return all, cobra.ShellCompDirectiveNoFileComp
}

// translateUsualValues handles flag values that people know from other tools. It replaces them with ours, or names what to use.
func translateUsualValues(cmd *cobra.Command) error {
	if role, err := cmd.Flags().GetString("role"); err == nil && cmd.Flags().Changed("role") {
		must(cmd.Flags().Set("role", client.NormalizeRole(role)))
	}
	if mode, err := cmd.Flags().GetString("mode"); err == nil && mode == "interactive" {
		return fleet.Errorf(fleet.Invalid, "--mode interactive is not supported").
			WithHint("edit a node's machine config with %s; to set up a new cluster interactively, run talos-manager up", fleet.Command("server edit", "SERVER"))
	}
	return nil
}

package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// keywords lists the words that other tools use for a command. They only lead to suggestions, and never run anything.
var keywords = map[string]string{
	"account":             "provider project",
	"alert-channel":       "alert notification",
	"apply":               "gitops",
	"cluster adopt":       "import",
	"cluster apply":       "drift sync config",
	"cluster backup":      "snapshot etcd",
	"cluster health":      "status",
	"cluster policy":      "maintenance window",
	"cluster recover":     "restore etcd",
	"cluster rotate-ca":   "rotate ca certificate renew",
	"cluster upgrade-k8s": "upgrade k8s kubernetes",
	"down":                "uninstall teardown destroy",
	"firewall enable":     "open close allow port update set on add-rule",
	"firewall disable":    "off",
	"operation list":      "rollout status history",
	"orphan":              "leftover",
	"patch list":          "layer",
	"pool":                "nodepool nodegroup worker",
	"server":              "node machine",
	"server apply":        "apply-config",
	"server destroy":      "delete remove",
	"server leave":        "delete remove",
	"sso":                 "oidc",
	"user":                "people rbac role permission",
	"user add":            "invite read-only",
}

const maxSuggestions = 4

// unknownCommandError reports that args[0] is no subcommand of parent, and suggests commands.
func unknownCommandError(parent *cobra.Command, args []string) *term.UsageError {
	u := &term.UsageError{
		Text: fmt.Sprintf("%s: unknown command %q", parent.CommandPath(), args[0]),
		Hint: "list the commands: " + parent.CommandPath() + " --help",
	}
	context := slices.Concat(strings.Fields(parent.CommandPath())[1:], args[1:min(len(args), 3)])
	near, related := searchCommands(parent.Root(), args[0], context)

	// A similar sibling is more likely than an unrelated command of that name.
	siblings := parent.SuggestionsFor(args[0])
	if closest := fleet.SimilarWords(args[0], siblings); len(closest) > 0 { // cobra sorts them by name
		siblings = lists.Union(closest[:1], siblings)
	}
	if len(siblings) > 0 && (len(near) == 0 || !related && parent.HasParent()) {
		near = lists.Map(siblings, func(name string) string { return commandName(subcommand(parent, name)) })
	}
	if len(near) > 0 && (related || len(near) <= maxSuggestions || !parent.HasParent()) {
		u.Hint = `did you mean "` + strings.Join(near[:min(len(near), maxSuggestions)], `" or "`) + `"?`
	}
	return u
}

// searchCommands returns the commands that match word and the most words of context, and whether any of those matched.
func searchCommands(root *cobra.Command, word string, context []string) (best []string, related bool) {
	bestScore := 0
	var visit func(cmd *cobra.Command, known []string, parentScore int)
	visit = func(cmd *cobra.Command, known []string, parentScore int) {
		known = slices.Concat(known, []string{cmd.Name()}, cmd.Aliases, strings.Fields(keywords[commandName(cmd)]))
		matches := func(typed string) bool {
			return slices.ContainsFunc(known, func(k string) bool { return isFormOf(typed, k) })
		}
		score := 0
		if matches(word) {
			score = 1 + len(lists.Filter(context, matches))
		}
		if score > bestScore {
			best, bestScore = nil, score
		}
		if score == bestScore && score > parentScore {
			best = append(best, commandName(cmd))
		}
		for _, sub := range lists.Filter(cmd.Commands(), (*cobra.Command).IsAvailableCommand) {
			visit(sub, known, score)
		}
	}
	visit(root, nil, 0)
	// Without a noun, a verb such as "upgrade" rarely means an add-on.
	isOfAddon := func(name string) bool { return strings.HasPrefix(name, "addon ") }
	ofAddons := lists.Filter(best, isOfAddon)
	best = append(slices.DeleteFunc(best, isOfAddon), ofAddons...)
	return best, bestScore > 1
}

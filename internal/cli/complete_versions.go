package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// completeVersionFlags completes --talos-version and --kubernetes-version, unless they have a completion.
func (p *program) completeVersionFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, isSet := cmd.GetFlagCompletionFunc(f.Name); isSet {
			return
		}
		switch f.Name {
		case "talos-version":
			must(cmd.RegisterFlagCompletionFunc(f.Name, p.completeTalosVersions()))
		case "kubernetes-version":
			must(cmd.RegisterFlagCompletionFunc(f.Name, completeKubernetesVersions()))
		}
	})
}

// completeTalosVersions completes words, and the newest release of each minor version. A manager may know later releases than
// this program.
func (p *program) completeTalosVersions(words ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		published, _ := p.completeArgs(func(ctx context.Context, c *client.Client) ([]string, error) {
			l, err := c.TalosReleases(ctx)
			return l.Items, err
		}, true)(cmd, args, word)

		releases := lists.Map(machineconfig.FormsUpTo(machineconfig.NewestTalos()), func(version string) string {
			return machineconfig.TalosRelease(fleet.TrimPatch(version), published...)
		})
		return versionCompletions(releases, words, word)
	}
}

// completeKubernetesVersions completes words, and the version that comes with each minor version of Talos.
func completeKubernetesVersions(words ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		releases := lists.Map(machineconfig.FormsUpTo(machineconfig.NewestTalos()), machineconfig.DefaultKubernetesFor)
		return versionCompletions(slices.Compact(releases), words, word)
	}
}

// versionCompletions keeps releases newest first, and leaves out their v if the user does.
func versionCompletions(releases, words []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if strings.HasPrefix(typed, "1") {
		releases = lists.Map(releases, func(version string) string { return strings.TrimPrefix(version, "v") })
	}
	return append(releases, words...), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

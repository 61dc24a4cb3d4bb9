package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
)

// serverSortKeys are listed in help and completion.
var serverSortKeys = []string{"name", "hostname", "product", "location", "state", "power", "role", "private", "cores", "memory", "disks", "seen", "created"}

// withDescendingKeys returns keys plus their descending forms, "-key".
func withDescendingKeys(keys []string) []string {
	all := slices.Clone(keys)
	for _, k := range keys {
		all = append(all, "-"+k)
	}
	return all
}

// completePositional completes the nth argument from the nth list.
func (p *program) completePositional(lists ...nameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) >= len(lists) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return p.completeArgs(lists[len(args)], true)(cmd, args, word)
	}
}

func vswitchIDs(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.VSwitches(ctx)
	return lists.Map(l.Items, func(v client.VSwitch) string { return v.ID + "\t" + v.Name }), err
}

func vswitchIDsAndNone(ctx context.Context, c *client.Client) ([]string, error) {
	all, err := vswitchIDs(ctx, c)
	return append(all, "none"), err
}

func locationNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Servers(ctx, client.ServerFilter{})
	all := lists.Map(l.Items, func(v client.Server) string { return v.Location })
	slices.Sort(all)
	return slices.Compact(all), err
}

// layerPartNames returns the completions for an argument that follows a layer: its patches, variables or revisions.
func layerPartNames(l client.LayerRef, argument string) nameLister {
	return func(ctx context.Context, c *client.Client) ([]string, error) {
		switch argument {
		case "PATCH", "NAME":
			v, err := c.Layer(ctx, l)
			if argument == "NAME" {
				all := make([]string, 0, len(v.Variables))
				for name := range v.Variables {
					all = append(all, name)
				}
				slices.Sort(all)
				return all, err
			}
			return lists.Map(v.Patches, func(q client.Patch) string { return q.Name }), err
		case "REVISION", "FROM", "TO":
			v, err := c.LayerRevisions(ctx, l)
			return lists.Map(v.Items, func(r client.LayerRevision) string {
				return r.Revision[:min(len(r.Revision), 12)] + "\t" + r.Actor + " " + r.Why
			}), err
		}
		return nil, nil
	}
}

// completeRecipeParameters completes --set with the parameters of the recipe that was named.
func completeRecipeParameters(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	r, _ := recipe.Get(args[0])
	return lists.Map(r.Parameters, func(x recipe.Parameter) string { return x.Name + "=" }), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
)

// recipeLayerFlags holds the flags for saving a recipe in a layer.
type recipeLayerFlags struct {
	layer, patchName, schematic string
	saveOpts                    *client.LayerSave
	dryRun                      *bool
}

func (p *program) addRecipeLayerFlags(cmd *cobra.Command) *recipeLayerFlags {
	o := &recipeLayerFlags{}
	f := cmd.Flags()
	f.StringVar(&o.layer, "layer", "", "save the patches in this layer: config/NAME, cluster/NAME, role/CLUSTER/worker, server/NAME")
	f.StringVar(&o.patchName, "as", "", "with --layer: custom name for the patches, to use a recipe twice")
	f.StringVar(&o.schematic, "schematic", "", "with --layer: schematic that gets the recipe's extensions and kernel arguments; a new name creates it")
	o.saveOpts, o.dryRun = addDraftFlags(cmd)
	p.markServerFlag(cmd, "layer", layerOwner)
	p.completeFlag(cmd, "schematic", schematicNames)
	return o
}

// anyGiven reports whether any of the flags was given, in which case the command needs a manager.
func (f *recipeLayerFlags) anyGiven(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"layer", "as", "schematic", "reason", "base", "draft", "dry-run"}, cmd.Flags().Changed)
}

func (p *program) applyRecipeToLayer(cmd *cobra.Command, args []string, flags *recipeLayerFlags, params recipe.Params) error {
	if flags.layer == "" {
		return &term.UsageError{Text: "recipe apply: --layer is missing", Hint: "--layer config/NAME; to print the patches, omit the layer flags"}
	}
	if cmd.Flags().Changed("dir") || cmd.Flags().Changed("force") {
		return &term.UsageError{Text: "recipe apply: --layer and --dir are mutually exclusive", Hint: "omit --dir and --force"}
	}
	l, err := client.ParseLayer(flags.layer)
	if err != nil {
		return err
	}
	use := client.RecipeUse{LayerSave: *flags.saveOpts, Parameters: params, Layer: &l, As: flags.patchName, DryRun: *flags.dryRun, Schematic: flags.schematic}
	if v := optionalStringFlag(cmd.Flags(), "talos-version"); v != nil {
		use.TalosVersion = *v
	}
	return p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if l, err = client.ParseLayer(flags.layer); err != nil { // the user may have chosen a server
			return err
		}
		result, err := c.ApplyRecipe(ctx, args[0], use)
		if err != nil {
			return err
		}
		if err := p.showRecipeResult(result, l, use); err != nil || !use.DryRun {
			return err
		}
		return planRefusalError(result.Plan)
	})(cmd, args)
}

// showRecipeResult prints what a recipe did or would do to a layer.
func (p *program) showRecipeResult(result client.RecipeResult, l client.LayerRef, use client.RecipeUse) error {
	if p.Output != "table" {
		return p.show(result, nil)
	}
	for i, patch := range result.Patches {
		if i > 0 {
			fmt.Fprintln(p.Out, "---")
		}
		fmt.Fprintf(p.Out, "# %s%s\n%s", patch.Name, roleSuffix(fleet.Role(patch.Role)), term.StripControlChars(patch.Text))
	}

	for _, name := range result.Removed {
		p.Notef("removed patch %s from an earlier run", name)
	}
	if result.Plan != nil {
		if err := p.showPlan(*result.Plan, result.Saved); err != nil {
			return err
		}
	}

	needs := schematicNeeds{result.Extensions, result.KernelArgs, result.TalosVersion}
	p.printSchematicAdditions(needs, l, result.Schematics, use.Schematic, result.Schematic)
	for _, note := range result.Notes {
		p.Notef("\n%s", strings.TrimSpace(note))
	}
	p.printSaveResult(result.Layer, l, needs, use.Draft)
	return nil
}

func (p *program) printSaveResult(v *client.Layer, l client.LayerRef, needs schematicNeeds, draft bool) {
	switch {
	case v == nil:
		p.Notef("nothing was saved")
	case draft && v.Draft != nil:
		p.Notef("%s: saved as a draft, revision %.12s; publish it to use it", l, v.Draft.Revision)
	default:
		p.Notef("%s: saved, revision %.12s", l, v.Revision)
		if !needs.isEmpty() && len(v.NotOn) > 0 {
			p.Notef("the nodes need these schematic additions in their image: upgrade them before you apply")
		}
		p.printOutdatedNodes(*v)
	}
}

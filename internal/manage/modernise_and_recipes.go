package manage

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// Some patch changes also need system extensions or kernel arguments in the image. A schematic is then updated together with the layer.

type ModerniseOptions struct {
	TalosVersion string // target version; "" means the version of the clusters that use the layer
	All          bool   // also rewrite fields that are deprecated but still accepted
	DryRun       bool
	// Schematic is the name or ID of the schematic that receives the kernel arguments and extensions removed from the patch. If
	// empty, the result names the schematics that should.
	Schematic string
}

type ModerniseResult struct {
	patches.RewriteResult
	SaveResult
}

// SaveResult describes what was saved. Layer contains secrets.
type SaveResult struct {
	Saved     bool
	Layer     fleet.Layer      // after the save
	Schematic *fleet.Schematic // the updated schematic, or nil
}

// Modernise rewrites a patch of a layer in place. See patches.Layers.PrepareRewrite.
func (m *Manager) Modernise(ctx context.Context, actor string, ref patches.LayerRef, patch string, opts ModerniseOptions, save patches.SaveOptions) (out ModerniseResult, err error) {
	out.RewriteResult, err = m.PrepareRewrite(ctx, ref, patch, opts.TalosVersion, opts.All, save)
	if err != nil || opts.DryRun || out.Prepared == nil {
		return out, err
	}
	out.SaveResult, err = m.saveLayerAndSchematic(ctx, actor, out.Prepared, save, opts.Schematic, out.TalosVersion)
	return out, err
}

// RecipeOptions are the options of ApplyRecipe. See patches.RecipeUse.
type RecipeOptions struct {
	Recipe       string
	Parameters   recipe.Params
	TalosVersion string
	As           string
	DryRun       bool
	// Schematic is the name or ID of the schematic that receives the recipe's extensions and kernel arguments. If empty, the
	// user has to add them.
	Schematic string
}

type RecipeResult struct {
	patches.RecipeResult
	SaveResult
}

// ApplyRecipe adds a recipe's patches to a layer. See patches.Layers.PrepareRecipe.
func (m *Manager) ApplyRecipe(ctx context.Context, actor string, ref patches.LayerRef, use RecipeOptions, save patches.SaveOptions) (out RecipeResult, err error) {
	opts := patches.RecipeUse{Recipe: use.Recipe, Parameters: use.Parameters, TalosVersion: use.TalosVersion, As: use.As}
	out.RecipeResult, err = m.PrepareRecipe(ctx, ref, opts, save)
	if err != nil || use.DryRun {
		return out, err
	}
	out.SaveResult, err = m.saveLayerAndSchematic(ctx, actor, out.Prepared, save, use.Schematic, out.TalosVersion)
	return out, err
}

// saveLayerAndSchematic adds the edit's extensions and kernel arguments to the schematic, then saves the layer.
func (m *Manager) saveLayerAndSchematic(ctx context.Context, actor string, p *patches.PreparedEdit, save patches.SaveOptions, schematic, talosVersion string) (out SaveResult, err error) {
	if schematic != "" && (len(p.SchematicParts.Extensions) > 0 || len(p.SchematicParts.KernelArgs) > 0) {
		if err := m.CheckPrepared(ctx, p, save); err != nil {
			return out, err
		}
		s, err := m.addToSchematic(ctx, actor, schematic, talosVersion, p.SchematicParts)
		if err != nil {
			return out, err
		}
		out.Schematic = &s
	}

	out.Layer, err = m.SavePrepared(ctx, actor, p, save)
	if err != nil && out.Schematic != nil {
		err = fmt.Errorf("schematic %s was already changed, but not the patches: %w", out.Schematic.Name, err)
	}
	out.Saved = err == nil
	return out, err
}

// addToSchematic adds parts to a schematic. If there is none of that name, it creates one for the Talos version.
func (m *Manager) addToSchematic(ctx context.Context, actor, ref, talosVersion string, parts fleet.Customization) (fleet.Schematic, error) {
	old, err := m.Store.Schematic(ctx, ref)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return old, err
	}
	clusterIDs, err := m.Store.ClustersOfSchematic(ctx, old.ID)
	if err != nil {
		return old, err
	}
	if err := rights.Check(ctx, rights.Level{Role: rights.Administrator}, clusterIDs...); err != nil { // also beside an operator's draft
		return old, err
	}
	if old.ID == "" {
		return m.CreateSchematic(ctx, actor, SchematicEdit{Name: ref, Parts: &parts, TalosVersion: talosVersion})
	}
	return m.UpdateSchematic(ctx, actor, old.ID, SchematicEdit{YAML: &old.YAML, Parts: &parts, BaseID: m.FactoryID(old.YAML)})
}

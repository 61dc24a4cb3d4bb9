package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) recipeRoutes(h huma.API) {
	addRoute(a, h, "list-recipes", "GET /recipes", "List patch recipes", a.listRecipes)
	addRoute(a, h, "show-recipe", "GET /recipes/{name}", "Show a recipe and its parameters", a.showRecipe)
	addRoute(a, h, "apply-recipe", "POST /recipes/{name}/apply", "Save the patches of a recipe in a layer", a.applyRecipe, withDescription(
		"Secrets in the parameters are encrypted with the patches and omitted from the response. Patches from an earlier use are replaced in place; new ones are appended."))
}

// ByName names a recipe in a path.
type ByName struct {
	Name string `path:"name"`
}

func (a *api) listRecipes(context.Context, *empty) (*body[client.List[client.Recipe]], error) {
	return respond(toList(recipe.List(), toRecipe), nil)
}

func (a *api) showRecipe(_ context.Context, in *ByName) (*body[client.Recipe], error) {
	r, err := recipe.Get(in.Name)
	return respond(toRecipe(r), err)
}

func toVersionSpan(s recipe.VersionRange) client.VersionSpan {
	return client.VersionSpan{Since: s.Since, Until: s.Until}
}

func toRecipe(r recipe.Recipe) client.Recipe {
	return client.Recipe{
		Name: r.Name, Title: r.Title, Group: r.Group, Description: r.Description, Traps: r.Traps, Example: r.Example, VersionSpan: toVersionSpan(r.VersionRange),
		Roles:      lists.Map(r.Roles, func(role fleet.Role) string { return string(role) }),
		Parameters: lists.Map(r.Parameters, toRecipeParameter),
		Conflicts: lists.Map(r.Conflicts, func(c recipe.Conflict) client.RecipeConflict {
			return client.RecipeConflict{With: c.With, Why: c.Why, VersionSpan: toVersionSpan(c.VersionRange)}
		}),
	}
}

func toRecipeParameter(p recipe.Parameter) client.RecipeParameter {
	return client.RecipeParameter{
		Name: p.Name, Type: string(p.Type), Of: string(p.ElementType), Help: p.Help, Default: p.Default, Required: p.Required, Secret: p.Secret,
		Min: p.Min, Max: p.Max, Pattern: p.Pattern, Write: p.PatternHint, Key: p.KeyPattern, Schemes: p.Schemes, VersionSpan: toVersionSpan(p.VersionRange),
		Values: lists.Map(p.Values, func(v recipe.EnumValue) client.RecipeValue {
			return client.RecipeValue{Value: v.Value, Help: v.Help, VersionSpan: toVersionSpan(v.VersionRange)}
		}),
	}
}

func (a *api) applyRecipe(ctx context.Context, in *struct {
	ByName
	Body client.RecipeUse
},
) (*body[client.RecipeResult], error) {
	use := in.Body
	if use.Layer == nil {
		return a.previewRecipe(in.Name, use)
	}
	result, err := a.Manager.ApplyRecipe(ctx, access.Actor(ctx), fromLayerRef(*use.Layer), manage.RecipeOptions{
		Recipe: in.Name, Parameters: use.Parameters, TalosVersion: use.TalosVersion, As: use.As, DryRun: use.DryRun, Schematic: use.Schematic,
	}, fromLayerSave(use.LayerSave))
	if err != nil {
		return nil, err
	}

	if use.DryRun {
		result.Plan.Refusal = a.predictRefusal(ctx, result.Prepared, result.Plan, use.LayerSave)
	}
	plan := toPlan(result.Plan)
	out := client.RecipeResult{
		Recipe: result.Recipe, TalosVersion: result.TalosVersion, Patches: lists.Map(result.Patches, toPatch), Removed: result.Removed,
		Extensions: result.SchematicParts.Extensions, KernelArgs: result.SchematicParts.KernelArgs, Schematics: result.Schematics, Schematic: schematicRef(result.Schematic),
		Notes: result.Notes, Plan: &plan, Saved: result.Saved,
	}

	if result.Saved {
		out.Layer, err = a.currentLayer(ctx, *use.Layer)
	}
	return respond(out, err)
}

// previewRecipe generates a recipe's patches without saving them to a layer.
func (a *api) previewRecipe(name string, use client.RecipeUse) (*body[client.RecipeResult], error) {
	if use.Schematic != "" || use.As != "" || use.LayerSave != (client.LayerSave{}) {
		return nil, fleet.Errorf(fleet.Invalid, "recipe %s: no layer specified for its patches", name).
			WithHint(`specify one: {"scope": "config", "owner": "base"}; without a layer, a recipe is only previewed`)
	}
	r, err := recipe.Get(name)
	if err != nil {
		return nil, err
	}
	version := use.TalosVersion
	if version == "" {
		version = machineconfig.NewestTalos()
	}
	result, err := r.Apply(version, use.Parameters)
	return respond(client.RecipeResult{
		Recipe: r.Name, TalosVersion: version, Extensions: result.Schematic.Extensions, KernelArgs: result.Schematic.KernelArgs, Notes: result.Notes,
		Patches: lists.Map(result.Patches, func(p recipe.Patch) client.Patch {
			return client.Patch{Name: p.Name, Role: string(p.Role), Text: p.Redacted}
		}),
	}, err)
}

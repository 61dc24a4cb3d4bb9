package patches

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
)

// RecipeUse describes how to apply a recipe to a layer.
type RecipeUse struct {
	Recipe     string
	Parameters recipe.Params
	// TalosVersion is the version to render for. It defaults to the common version of the clusters that use the layer.
	TalosVersion string
	// As replaces the recipe's name in the patch names, so that a recipe can be used twice.
	As string
}

// RecipeResult describes the effect of a recipe on a layer. It contains no secrets.
type RecipeResult struct {
	Recipe         string
	TalosVersion   string
	Patches        []fleet.Patch // the recipe's patches, redacted
	Removed        []string      // patches from an earlier use that are no longer generated
	SchematicParts recipe.Schematic
	Schematics     []string // schematic names of the layer's servers ("" is the default); set only with SchematicParts
	Notes          []string
	Plan           Plan
	Prepared       *PreparedEdit // the change to save
}

// PrepareRecipe adds a recipe's patches to a layer's contents, without saving them. Patches from an earlier use are replaced in
// place, and new patches are appended.
func (ls *Layers) PrepareRecipe(ctx context.Context, ref LayerRef, use RecipeUse, opts SaveOptions) (out RecipeResult, err error) {
	r, err := recipe.Get(use.Recipe)
	if err != nil {
		return out, err
	}
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return out, err
	}

	if out.TalosVersion, err = ls.targetVersion(ctx, snap, layer, use.TalosVersion); err != nil {
		return out, err
	}
	result, err := r.Apply(out.TalosVersion, use.Parameters)
	if err != nil {
		return out, err
	}

	base, err := ls.contentsToEdit(ctx, snap, layer, opts)
	if err != nil {
		return out, err
	}
	out.Recipe, out.SchematicParts, out.Notes = r.Name, result.Schematic, result.Notes
	c := base.Clone()
	if err := out.mergePatches(&c, &layer, r, result.Patches, use.As); err != nil {
		return out, err
	}

	servers, err := ls.serversUsing(ctx, snap, layer)
	if err != nil {
		return out, err
	}
	out.Notes = append(out.Notes, snap.recipeConflictNotes(layer, servers, c, r.Name, out.TalosVersion)...)
	parts := fleet.Customization{Extensions: result.Schematic.Extensions, KernelArgs: result.Schematic.KernelArgs}
	if len(parts.Extensions) > 0 || len(parts.KernelArgs) > 0 {
		out.Schematics = snap.schematicNames(servers, fleet.Patch{})
	}

	out.Prepared = &PreparedEdit{SchematicParts: parts, ref: ref, base: base, contents: c}
	out.Plan, err = ls.Plan(ctx, Change{Layers: []LayerChange{{ref, c}}, NextInstall: opts.NextInstall}, PlanOptions{})
	return out, err
}

// mergePatches writes the recipe's patches into c, and removes its obsolete patches.
func (out *RecipeResult) mergePatches(c *fleet.Contents, layer *resolvedLayer, r recipe.Recipe, patches []recipe.Patch, prefix string) error {
	patchName := func(name string) string {
		if prefix == "" {
			return name
		}
		return prefix + strings.TrimPrefix(name, r.Name)
	}
	var names []string
	for _, generated := range patches {
		if layer.scope == fleet.ScopeRole {
			if generated.Role != "" && generated.Role != layer.role {
				out.Notes = append(out.Notes, fmt.Sprintf("Its patch %s is for the role %s, but this layer is not. Use the recipe for that layer, too.", generated.Name, generated.Role))
				continue
			}
			generated.Role = ""
		}
		name := patchName(generated.Name)
		p := fleet.Patch{Name: name, Text: generated.Text, Role: generated.Role}
		if i := c.PatchIndex(name); i < 0 {
			c.Patches = append(c.Patches, p)
		} else if recipeName(c.Patches[i].Text) != r.Name {
			return fleet.Errorf(fleet.Conflict, "%s already has a patch %q that is not from recipe %s", layer.title, name, r.Name).
				WithHint("use another name for the recipe's patches, or rename that patch")
		} else {
			// Preserve the filters and state that the user set.
			previous := c.Patches[i]
			p.Architecture, p.Provider, p.Off = previous.Architecture, previous.Provider, previous.Off
			if p.Role == "" && !r.RestrictsToRole(generated.Name, previous.Role) {
				p.Role = previous.Role
			}
			if p.Off {
				out.Notes = append(out.Notes, fmt.Sprintf("Its patch %s remains disabled: enable it to use it.", name))
			}
			c.Patches[i] = p
		}
		names = append(names, name)
		p.Text = generated.Redacted
		out.Patches = append(out.Patches, p)
	}

	if len(patches) > 0 && len(out.Patches) == 0 {
		return fleet.Errorf(fleet.Invalid, "recipe %s has no patch for the role %s", r.Name, layer.role).WithHint("apply it to another role, a config or the cluster")
	}
	c.Patches = slices.DeleteFunc(c.Patches, func(p fleet.Patch) bool {
		fromRecipe := slices.ContainsFunc(r.PatchNames(), func(name string) bool { return patchName(name) == p.Name })
		stale := fromRecipe && recipeName(p.Text) == r.Name && !slices.Contains(names, p.Name)
		if stale {
			out.Removed = append(out.Removed, p.Name)
		}
		return stale
	})

	return nil
}

// recipeHeader matches the first line of a patch that a recipe generated.
var recipeHeader = regexp.MustCompile(`^# Recipe ([a-z0-9-]+) for Talos [0-9.]+\.\r?\n`)

// recipeName returns the recipe that generated a patch, or "".
func recipeName(text string) string {
	if m := recipeHeader.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// recipeConflictNotes returns a note for each conflicting recipe that the same servers use.
func (snap *snapshot) recipeConflictNotes(target resolvedLayer, servers []fleet.Server, c fleet.Contents, name, version string) (notes []string) {
	used := []string{name}
	add := func(patches []fleet.Patch) {
		for _, p := range patches {
			if r := recipeName(p.Text); r != "" && !p.Off && !slices.Contains(used, r) {
				used = append(used, r)
			}
		}
	}
	add(c.Patches)

	for _, s := range servers {
		cfg, err := snap.collectInput(s)
		if err != nil {
			continue
		}
		for _, layer := range snap.resolvedLayersOf(&cfg, s) {
			if layer.key() != target.key() {
				add(snap.contents(layer.scope, layer.owner).Patches)
			}
		}
	}

	for _, other := range used[1:] {
		found, err := recipe.FindConflicts(version, name, other)
		if err != nil {
			continue // a recipe from another version of this program
		}
		for _, conflict := range found {
			notes = append(notes, fmt.Sprintf("Conflicts with recipe %s, which is in use here: %s", other, strings.TrimSpace(conflict.Reason)))
		}
	}

	return slices.Compact(notes)
}

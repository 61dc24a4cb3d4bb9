package client

import (
	"context"
	"net/http"
)

// Recipe is a patch template for a common need. It generates the right form for each Talos version.
type Recipe struct {
	Name        string            `json:"name"`
	Title       string            `json:"title"`
	Group       string            `json:"group" doc:"catalog category: system, network, disks, …"`
	Description string            `json:"description"`
	Traps       []string          `json:"traps,omitempty"`
	Roles       []string          `json:"roles,omitempty" doc:"roles that it applies to; absent: every role"`
	Parameters  []RecipeParameter `json:"parameters" nullable:"false"`
	Conflicts   []RecipeConflict  `json:"conflicts,omitempty"`
	Example     map[string]any    `json:"example,omitempty" doc:"example parameters"`
	VersionSpan
}

// VersionSpan is an inclusive range of Talos minor versions.
type VersionSpan struct {
	Since string `json:"since,omitempty" doc:"Talos minor: 1.12"`
	Until string `json:"until,omitempty" doc:"Talos minor: 1.13"`
}

// RecipeParameter describes a parameter of a recipe.
type RecipeParameter struct {
	Name     string        `json:"name"`
	Type     string        `json:"type" doc:"string, text, secret, int, bool, enum, list, map, address, prefix, url, certificates, mac, disk or member"`
	Of       string        `json:"of,omitempty" doc:"type of the elements of a list and the values of a map"`
	Help     string        `json:"help"`
	Default  any           `json:"default,omitempty"`
	Required bool          `json:"required,omitempty"`
	Secret   bool          `json:"secret,omitempty" doc:"its value is never shown"`
	Values   []RecipeValue `json:"values,omitempty" doc:"allowed values of an enum"`
	Min      *int          `json:"min,omitempty"`
	Max      *int          `json:"max,omitempty"`
	Pattern  string        `json:"pattern,omitempty" doc:"pattern that the whole value must match"`
	Write    string        `json:"write,omitempty" doc:"description of the pattern"`
	Key      string        `json:"key,omitempty" doc:"pattern of a map's keys"`
	Schemes  []string      `json:"schemes,omitempty" doc:"allowed schemes of a URL"`
	VersionSpan
}

// RecipeValue is an allowed value of an enum parameter.
type RecipeValue struct {
	Value string `json:"value"`
	Help  string `json:"help"`
	VersionSpan
}

// RecipeConflict names a recipe that cannot be used together with another on the same servers.
type RecipeConflict struct {
	With string `json:"with"`
	Why  string `json:"why"`
	VersionSpan
}

// RecipeUse is the request for ApplyRecipe.
type RecipeUse struct {
	LayerSave
	TalosVersion string         `json:"talosVersion,omitempty" doc:"target version; absent: the version of the clusters that use the layer, or the newest without a layer"`
	Parameters   map[string]any `json:"parameters,omitempty" doc:"values by name, as JSON values or equivalent strings"`
	Layer        *LayerRef      `json:"layer,omitempty" doc:"layer to save the patches in; absent: preview only"`
	As           string         `json:"as,omitempty" doc:"name for its patches instead of the recipe's name, to use a recipe twice"`
	DryRun       bool           `json:"dryRun,omitempty" doc:"only show what would change in the layer"`
	Schematic    string         `json:"schematic,omitempty" doc:"name or id of the schematic that receives the recipe's extensions and kernel arguments; a new name creates one"`
}

// RecipeResult is the result of ApplyRecipe. Secrets in its patches are redacted.
type RecipeResult struct {
	Recipe       string   `json:"recipe"`
	TalosVersion string   `json:"talosVersion"`
	Patches      []Patch  `json:"patches" nullable:"false" doc:"with [secret] in place of secrets"`
	Removed      []string `json:"removed,omitempty" doc:"patches of an earlier use that the recipe no longer generates"`
	Extensions   []string `json:"extensions,omitempty" doc:"extensions required in the schematic"`
	KernelArgs   []string `json:"kernelArgs,omitempty" doc:"kernel arguments required in the schematic"`
	Schematics   []string `json:"schematics,omitempty" doc:"names of the schematics of the layer's servers, empty for the plain one; only if something must be added to them"`
	Schematic    *Ref     `json:"schematic,omitempty" doc:"the schematic that was updated"`
	Notes        []string `json:"notes,omitempty" doc:"remaining manual steps"`
	Plan         *Plan    `json:"plan,omitempty" doc:"effect of the changed layer on machine configs"`
	Saved        bool     `json:"saved"`
	Layer        *Layer   `json:"layer,omitempty" doc:"the layer as saved"`
}

// Recipes lists the recipes, by group and name.
func (c *Client) Recipes(ctx context.Context) (List[Recipe], error) {
	return call[List[Recipe]](ctx, c, http.MethodGet, apiPath("/recipes"), nil, nil)
}

// Recipe returns a recipe by name.
func (c *Client) Recipe(ctx context.Context, name string) (Recipe, error) {
	return call[Recipe](ctx, c, http.MethodGet, apiPath("/recipes/%s", name), nil, nil)
}

// ApplyRecipe generates a recipe's patches, and saves them if use names a layer.
func (c *Client) ApplyRecipe(ctx context.Context, name string, use RecipeUse) (RecipeResult, error) {
	return call[RecipeResult](ctx, c, http.MethodPost, apiPath("/recipes/%s/apply", name), nil, use)
}

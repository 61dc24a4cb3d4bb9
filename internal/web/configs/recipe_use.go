package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// recipeData is the page of one recipe.
type recipeData struct {
	Recipe     recipe.Recipe
	Fields     []recipeField
	Versions   []page.Option
	Layer      string // that is chosen, as writeLayer writes it
	Layers     []page.Option
	Schematics []page.Option
	Preview    *recipePreview
	Changed    bool // the form was to be applied, but was changed after it was looked at
}

// recipePreview is what a recipe would do. It holds no secrets.
type recipePreview struct {
	Layer      string // in words; "" for none
	Version    string
	Patches    []fleet.Patch
	Removed    []string
	Notes      []string
	Parts      recipe.Schematic
	Schematics []string // of the servers
	Into       string   // schematic that gets the parts; "" for none
	Plan       *patches.Plan
	Base       string // revision of the layer
	Key        string // of what was asked for
	Draft      bool
}

// refuses says that the layer would not be saved like this.
func (p *recipePreview) refuses() bool { return p.Plan != nil && len(p.Plan.Broken) > 0 && !p.Draft }

// asked is what a recipe's form asks for.
type asked struct {
	use   manage.RecipeOptions
	layer *patches.LayerRef // nil: none
	save  patches.SaveOptions
}

// Recipe is the page of one recipe.
func (s *Site) Recipe(r *http.Request) (page.View, error) {
	if page.AsksOnly(r) {
		return s.recipeWith(r)
	}
	d, err := s.recipeData(r)
	return s.recipeView(d, page.Command{What: "Apply it", CLI: recipeCommand(d.Recipe.Name, asked{}), API: "POST /api/v1/recipes/" + d.Recipe.Name + "/apply {}"}), err
}

func (s *Site) recipeView(d recipeData, apply page.Command) page.View {
	return page.View{
		Title: d.Recipe.Title, Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Recipes", Href: "/recipes"}},
		Address: "/recipes/" + url.PathEscape(d.Recipe.Name), Scripts: []string{"gallery.js"}, Wants: page.ChangeOf(),
		Body: func([]fleet.LogLine) templ.Component { return recipePage(d) },
		Same: []page.Command{{What: "Show it with its parameters", CLI: "recipe show " + d.Recipe.Name, API: "GET /api/v1/recipes/" + d.Recipe.Name}, apply},
	}
}

func (s *Site) recipeData(r *http.Request) (d recipeData, err error) {
	ctx := r.Context()
	if d.Recipe, err = recipe.Get(r.PathValue("name")); err != nil {
		return d, err
	}
	d.Fields = recipeFields(d.Recipe, r.URL.Query().Has("example"))
	d.Layer = page.Typed(ctx, recipeForm, "layer", r.URL.Query().Get("layer"))

	if d.Layers, err = s.layerOptions(ctx, d.Layer); err != nil {
		return d, err
	}
	if d.Versions, err = s.talosVersions(ctx, page.Option{Value: "", Name: "The version of its clusters"}); err != nil {
		return d, err
	}

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return d, err
	}
	if page.Refused(ctx, recipeForm) {
		a, _ := s.askedOf(r, d.Recipe)
		problems, err := d.Recipe.Check(s.recipeVersion(ctx, a), recipeParams(d.Recipe, r.Form))
		if err == nil {
			markProblems(d.Fields, problems)
		}
	}

	return d, nil
}

// recipeVersion is the Talos version that a form's parameters are checked for.
func (s *Site) recipeVersion(ctx context.Context, a asked) string {
	if a.use.TalosVersion != "" {
		return a.use.TalosVersion
	}
	if a.layer != nil {
		if version, err := s.Manager.LayerVersion(ctx, *a.layer); err == nil {
			return version
		}
	}
	return machineconfig.NewestTalos()
}

// askedOf reads a recipe's form.
func (s *Site) askedOf(r *http.Request, v recipe.Recipe) (a asked, err error) {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	a.use = manage.RecipeOptions{
		Recipe: v.Name, Parameters: recipeParams(v, r.PostForm), TalosVersion: value("version"), As: value("as"), Schematic: value("schematic"),
	}
	a.save = patches.SaveOptions{Reason: value("why"), Base: value("base"), Draft: value("draft") == "true"}
	layer := value("layer")
	if layer == ofServer {
		layer += value("server")
	}
	if layer == "" {
		return a, nil
	}
	ref, err := fleet.ParseLayerRef(layer)
	if err == nil {
		a.layer = &ref
	}
	return a, err
}

// key tells whether a form asks for the same as another one: for all but its secrets, which nobody sees.
func (a asked) key(v recipe.Recipe) string {
	params := recipe.Params{}
	for _, p := range v.Parameters {
		if !p.Secret {
			params[p.Name] = a.use.Parameters[p.Name]
		}
	}
	return page.KeyOf([]any{params, a.use.TalosVersion, a.use.As, a.use.Schematic, a.layer, a.save.Draft})
}

// UseRecipe shows what a recipe would do, or puts its patches into a layer: those that were shown.
func (s *Site) UseRecipe(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := recipe.Get(r.PathValue("name"))
	if err != nil {
		return err
	}
	a, err := s.askedOf(r, v)
	if err == nil && (r.PostFormValue("do") != "apply" || a.layer == nil || r.PostFormValue("previewed") != a.key(v)) {
		return s.Preview(w, r, "/recipes/"+url.PathEscape(v.Name), s.Recipe)
	}
	var used manage.RecipeResult
	if err == nil {
		used, err = s.Manager.ApplyRecipe(ctx, access.Actor(ctx), *a.layer, a.use, a.save)
	}
	if err != nil {
		forgetSecrets(v, r.PostForm)
		return s.Again(w, r, s.Recipe, err)
	}
	return s.Done(w, r, page.LayerPage(*a.layer, "", nil), saidOfRecipe(v, a, used))
}

// saidOfRecipe says what was done.
func saidOfRecipe(v recipe.Recipe, a asked, used manage.RecipeResult) string {
	var names []string
	for _, p := range used.Patches {
		names = append(names, p.Name)
	}
	text := "Recipe " + v.Name + ": " + records.SayLayer(*a.layer) + " has " + strings.Join(names, " and ") + " now"
	if len(names) == 0 {
		text = "Recipe " + v.Name + " has no patch for " + records.SayLayer(*a.layer)
	}
	if a.save.Draft {
		text = "Recipe " + v.Name + " is saved as a draft of " + records.SayLayer(*a.layer) + ". Publish it to use it"
	}
	if used.Schematic != nil {
		text += "; added to schematic " + used.Schematic.Name
	}
	return text
}

// recipeWith is the page with what the recipe would do as its form has it.
func (s *Site) recipeWith(r *http.Request) (page.View, error) {
	v, err := recipe.Get(r.PathValue("name"))
	if err != nil {
		return page.View{}, err
	}
	a, err := s.askedOf(r, v)
	forgetSecrets(v, r.PostForm)
	var p recipePreview
	if err == nil {
		p, err = s.recipePreview(r.Context(), v, a)
	}
	if err != nil {
		return page.View{}, page.RefusedForm{Load: s.Recipe, Why: err}
	}
	d, err := s.recipeData(r)
	d.Preview = &p
	d.Changed = r.PostFormValue("do") == "apply"
	return s.recipeView(d, page.Command{What: "Apply it like this", CLI: recipeCommand(v.Name, a), API: recipeCall(v, a)}), err
}

func (s *Site) recipePreview(ctx context.Context, v recipe.Recipe, a asked) (p recipePreview, err error) {
	p.Key, p.Draft = a.key(v), a.save.Draft
	if a.layer == nil {
		p.Version = cmp.Or(a.use.TalosVersion, machineconfig.NewestTalos())
		made, err := v.Apply(p.Version, a.use.Parameters)
		for _, patch := range made.Patches {
			p.Patches = append(p.Patches, fleet.Patch{Name: patch.Name, Role: patch.Role, Text: patch.Redacted})
		}
		p.Notes, p.Parts = made.Notes, made.Schematic
		return p, err
	}

	l, _, err := s.Manager.Layer(ctx, *a.layer)
	if err != nil {
		return p, err
	}
	use := a.use
	use.DryRun = true
	used, err := s.Manager.ApplyRecipe(ctx, access.Actor(ctx), *a.layer, use, patches.SaveOptions{Draft: a.save.Draft})

	if a.use.Schematic != "" {
		to, err := s.Store.Schematic(ctx, a.use.Schematic)
		if err != nil {
			return p, err
		}
		p.Into = to.Name
	}

	p.Layer, p.Base, p.Version, p.Plan = records.SayLayer(*a.layer), store.BaseRevision(l), used.TalosVersion, &used.Plan
	p.Patches, p.Removed, p.Notes, p.Parts, p.Schematics = used.Patches, used.Removed, used.Notes, used.SchematicParts, used.Schematics
	return p, err
}

// intoSchematic says where extensions and kernel arguments belong.
func intoSchematic(schematics []string) string {
	switch {
	case len(schematics) == 0:
		return "Add this to the schematic of the servers"
	case slices.Equal(schematics, []string{""}):
		return "This needs a schematic. These servers have none"
	}
	return "Add this to schematic " + strings.Join(slices.DeleteFunc(slices.Clone(schematics), func(name string) bool { return name == "" }), " and ")
}

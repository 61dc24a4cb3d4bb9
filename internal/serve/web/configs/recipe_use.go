package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// recipeData is the view model of a recipe's page.
type recipeData struct {
	Recipe              recipe.Recipe
	Fields              []recipeField
	Versions            []page.Option
	Layer               string // the selected layer, e.g. "config/base"
	As                  string // name of the patch
	Layers              []page.Option
	Schematics          []page.Option
	Preview             *recipePreview
	ChangedSincePreview bool // apply was pressed on a changed form
}

// recipePreview is the effect that a recipe would have. It holds no secrets.
type recipePreview struct {
	Layer           string // for display; "" if none
	Version         string
	Patches         []fleet.Patch
	Removed         []string
	Notes           []string
	SchematicParts  recipe.Schematic
	Schematics      []string // the schematics that the servers use
	TargetSchematic string   // receives SchematicParts; "" if none
	Plan            *patches.Plan
	BaseRevision    string
	RequestHash     string
	Draft           bool
}

// blocksSave reports whether the save would be rejected because it breaks servers.
func (p *recipePreview) blocksSave() bool { return p.Plan != nil && len(p.Plan.Broken) > 0 && !p.Draft }

// recipeRequest is a parsed recipe form.
type recipeRequest struct {
	use   manage.RecipeOptions
	layer *patches.LayerRef // nil if none is selected
	save  patches.SaveOptions
}

func (s *Site) LoadRecipePage(r *http.Request) (page.View, error) {
	if page.IsPreview(r) {
		return s.loadRecipePreviewPage(r)
	}
	d, err := s.loadRecipeData(r)
	return s.recipeView(d, page.Command{Label: "Apply it", CLI: recipeCLICommand(d.Recipe.Name, recipeRequest{}), API: "POST /api/v1/recipes/" + d.Recipe.Name + "/apply {}"}), err
}

func (s *Site) recipeView(d recipeData, apply page.Command) page.View {
	return page.View{
		Title: d.Recipe.Title, Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Recipes", Href: "/recipes"}},
		Address: "/recipes/" + url.PathEscape(d.Recipe.Name), Scripts: []string{"gallery.js"}, ReloadOn: page.MatchTables(),
		Body:     func([]fleet.LogLine) templ.Component { return recipePage(d) },
		Commands: []page.Command{{Label: "Show it with its parameters", CLI: "recipe show " + d.Recipe.Name, API: "GET /api/v1/recipes/" + d.Recipe.Name}, apply},
	}
}

func (s *Site) loadRecipeData(r *http.Request) (d recipeData, err error) {
	ctx := r.Context()
	if d.Recipe, err = recipe.Get(r.PathValue("name")); err != nil {
		return d, err
	}
	d.Fields = recipeFields(d.Recipe, r.URL.Query())
	d.As = r.URL.Query().Get("as")
	d.Layer = page.FieldValue(ctx, recipeForm, "layer", r.URL.Query().Get("layer"))

	if d.Layers, err = s.layerOptions(ctx, d.Layer); err != nil {
		return d, err
	}
	if d.Versions, err = s.talosVersionOptions(ctx, page.Option{Value: "", Name: "Cluster version"}); err != nil {
		return d, err
	}

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return d, err
	}
	if page.WasRejected(ctx, recipeForm) {
		req, _ := s.parseRecipeForm(r, d.Recipe)
		problems, err := d.Recipe.Check(s.recipeVersion(ctx, req), parseRecipeParams(d.Recipe, r.Form))
		if err == nil {
			setFieldProblems(d.Fields, problems)
		}
	}

	return d, nil
}

// recipeVersion returns the Talos version to validate a form's parameters for.
func (s *Site) recipeVersion(ctx context.Context, req recipeRequest) string {
	if req.use.TalosVersion != "" {
		return req.use.TalosVersion
	}
	if req.layer != nil {
		if version, err := s.Manager.LayerVersion(ctx, *req.layer); err == nil {
			return version
		}
	}
	return machineconfig.NewestTalos()
}

func (s *Site) parseRecipeForm(r *http.Request, v recipe.Recipe) (req recipeRequest, err error) {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	req.use = manage.RecipeOptions{
		Recipe: v.Name, Parameters: parseRecipeParams(v, r.PostForm), TalosVersion: value("version"), As: value("as"), Schematic: value("schematic"),
	}
	req.save = patches.SaveOptions{Reason: value("why"), Base: value("base"), Draft: value("draft") == "true"}
	layer := value("layer")
	if layer == serverLayerOption {
		layer += value("server")
	}
	if layer == "" {
		return req, nil
	}
	ref, err := fleet.ParseLayerRef(layer)
	if err == nil {
		req.layer = &ref
		req.save.Draft = req.save.Draft || !page.MayAt(r.Context(), "publish-layer", page.LayerURL(ref, "", nil))
	}
	return req, err
}

// previewHash returns a hash that detects changes to the form. It ignores secrets, which are never displayed.
func (r recipeRequest) previewHash(v recipe.Recipe) string {
	params := recipe.Params{}
	for _, p := range v.Parameters {
		if !p.Secret {
			params[p.Name] = r.use.Parameters[p.Name]
		}
	}
	return page.HashKey([]any{params, r.use.TalosVersion, r.use.As, r.use.Schematic, r.layer, r.save.Draft})
}

// UseRecipe adds a recipe's patches to a layer if the user has previewed exactly this form. Otherwise it shows the preview.
func (s *Site) UseRecipe(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := recipe.Get(r.PathValue("name"))
	if err != nil {
		return err
	}
	req, err := s.parseRecipeForm(r, v)
	if err == nil && (r.PostFormValue("do") != "apply" || req.layer == nil || r.PostFormValue("previewed") != req.previewHash(v)) {
		return s.RedirectToPreview(w, r, "/recipes/"+url.PathEscape(v.Name), s.LoadRecipePage)
	}
	var used manage.RecipeResult
	if err == nil {
		used, err = s.Manager.ApplyRecipe(ctx, access.Actor(ctx), *req.layer, req.use, req.save)
	}
	if err != nil {
		removeSecrets(v, r.PostForm)
		return s.RejectForm(w, r, s.LoadRecipePage, err)
	}
	return s.RedirectDone(w, r, page.LayerURL(*req.layer, "", nil), recipeAppliedMessage(v, req, used))
}

func recipeAppliedMessage(v recipe.Recipe, req recipeRequest, used manage.RecipeResult) string {
	names := lists.Map(used.Patches, func(p fleet.Patch) string { return p.Name })
	text := "Recipe " + v.Name + ": " + records.DescribeLayer(*req.layer) + " has " + strings.Join(names, " and ") + " now"
	if len(names) == 0 {
		text = "Recipe " + v.Name + " has no patch for " + records.DescribeLayer(*req.layer)
	}
	if req.save.Draft {
		text = "Recipe " + v.Name + " is saved as a draft of " + records.DescribeLayer(*req.layer) + ". Publish it to use it"
	}
	if used.Schematic != nil {
		text += "; added to schematic " + used.Schematic.Name
	}
	return text
}

// loadRecipePreviewPage loads the recipe's page with a preview of the posted form.
func (s *Site) loadRecipePreviewPage(r *http.Request) (page.View, error) {
	v, err := recipe.Get(r.PathValue("name"))
	if err != nil {
		return page.View{}, err
	}
	req, err := s.parseRecipeForm(r, v)
	removeSecrets(v, r.PostForm)
	var p recipePreview
	if err == nil {
		p, err = s.previewRecipe(r.Context(), v, req)
	}
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadRecipePage, Err: err}
	}
	d, err := s.loadRecipeData(r)
	d.Preview = &p
	d.ChangedSincePreview = r.PostFormValue("do") == "apply"
	return s.recipeView(d, page.Command{Label: "Apply it with these values", CLI: recipeCLICommand(v.Name, req), API: recipeAPICall(v, req)}), err
}

func (s *Site) previewRecipe(ctx context.Context, v recipe.Recipe, req recipeRequest) (p recipePreview, err error) {
	p.RequestHash, p.Draft = req.previewHash(v), req.save.Draft
	if req.layer == nil {
		p.Version = cmp.Or(req.use.TalosVersion, machineconfig.NewestTalos())
		result, err := v.Apply(p.Version, req.use.Parameters)
		for _, patch := range result.Patches {
			p.Patches = append(p.Patches, fleet.Patch{Name: patch.Name, Role: patch.Role, Text: patch.Redacted})
		}
		p.Notes, p.SchematicParts = result.Notes, result.Schematic
		return p, err
	}

	l, _, err := s.Manager.Layer(ctx, *req.layer)
	if err != nil {
		return p, err
	}
	use := req.use
	use.DryRun = true
	used, err := s.Manager.ApplyRecipe(ctx, access.Actor(ctx), *req.layer, use, patches.SaveOptions{Draft: req.save.Draft})

	if req.use.Schematic != "" {
		schematic, err := s.Store.Schematic(ctx, req.use.Schematic)
		if err != nil {
			return p, err
		}
		p.TargetSchematic = schematic.Name
	}

	p.Layer, p.BaseRevision, p.Version, p.Plan = records.DescribeLayer(*req.layer), store.BaseRevision(l), used.TalosVersion, &used.Plan
	p.Patches, p.Removed, p.Notes, p.SchematicParts, p.Schematics = used.Patches, used.Removed, used.Notes, used.SchematicParts, used.Schematics
	return p, err
}

// schematicAdvice names the schematics that need the extensions and kernel arguments.
func schematicAdvice(schematics []string) string {
	switch {
	case len(schematics) == 0:
		return "Add this to the servers’ schematic"
	case slices.Equal(schematics, []string{""}):
		return "This requires a schematic, but these servers have none"
	}
	return "Add this to schematic " + strings.Join(slices.DeleteFunc(slices.Clone(schematics), func(name string) bool { return name == "" }), " and ")
}

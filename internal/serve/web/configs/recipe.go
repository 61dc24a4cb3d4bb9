package configs

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// recipesData is the view model of the recipe gallery.
type recipesData struct {
	Filter   recipeFilter
	Groups   []recipeGroup
	Total    int
	Shown    int
	Headings []page.Option
	Versions []page.Option
}

// recipeFilter is the gallery's URL query.
type recipeFilter struct {
	Search, Group, Version, Layer string
}

type recipeGroup struct {
	Name, Title string
	Cards       []recipeCard
}

type recipeCard struct {
	Name, Title, Summary string
	Versions             string
	Roles                string // "" for all
	Risks                []string
	UsedIn               []string // layers that use the recipe
}

func parseRecipeFilter(q url.Values) recipeFilter {
	return recipeFilter{Search: strings.TrimSpace(q.Get("search")), Group: q.Get("group"), Version: q.Get("version"), Layer: q.Get("layer")}
}

func (f recipeFilter) pageURL() string {
	q := url.Values{}
	for name, value := range map[string]string{"search": f.Search, "group": f.Group, "version": f.Version, "layer": f.Layer} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if len(q) == 0 {
		return "/recipes"
	}
	return "/recipes?" + q.Encode()
}

// recipeURL returns a recipe's URL, keeping the layer that the gallery was opened for.
func (f recipeFilter) recipeURL(name string) string {
	address := "/recipes/" + url.PathEscape(name)
	if f.Layer != "" {
		address += "?" + url.Values{"layer": {f.Layer}}.Encode()
	}
	return address
}

func (s *Site) LoadRecipesPage(r *http.Request) (page.View, error) {
	ctx, all := r.Context(), recipe.List()
	d := recipesData{Filter: parseRecipeFilter(r.URL.Query()), Total: len(all), Headings: []page.Option{{Value: "", Name: "All"}}}
	var err error
	if d.Versions, err = s.talosVersionOptions(ctx, page.Option{Value: "", Name: "All"}); err != nil {
		return page.View{}, err
	}

	patches, err := s.Manager.ListPatches(ctx)
	if err != nil {
		return page.View{}, err
	}
	used := map[string][]string{}
	for _, p := range patches {
		if layers := used[p.Recipe]; len(layers) == 0 || layers[len(layers)-1] != records.DescribeLayer(p.Layer) {
			used[p.Recipe] = append(layers, records.DescribeLayer(p.Layer))
		}
	}

	for _, v := range all {
		d.add(v, used[v.Name])
	}
	return page.View{
		Title: "Recipes", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: d.Filter.pageURL(),
		Body:  func([]fleet.LogLine) templ.Component { return recipesPage(d) },
		Parts: []page.Part{page.NewPart("recipes-list", d, recipesList)}, ReloadOn: page.MatchTables("clusters", "configs"),
		Sheet:    func() (page.Sheet, error) { return d.sheet(), nil },
		Commands: []page.Command{{Label: "List the recipes", CLI: "recipe list", API: "GET /api/v1/recipes"}},
	}, nil
}

// add puts a recipe under its heading if it matches the filter.
func (d *recipesData) add(v recipe.Recipe, usedIn []string) {
	if n := len(d.Headings); d.Headings[n-1].Value != v.Group {
		d.Headings = append(d.Headings, page.Option{Value: v.Group, Name: recipeHeading(v.Group)})
	}
	if !d.Filter.matches(v) {
		return
	}
	d.Shown++
	if n := len(d.Groups); n == 0 || d.Groups[n-1].Name != v.Group {
		d.Groups = append(d.Groups, recipeGroup{Name: v.Group, Title: recipeHeading(v.Group)})
	}
	g := &d.Groups[len(d.Groups)-1]
	g.Cards = append(g.Cards, recipeCard{
		Name: v.Name, Title: v.Title, Summary: firstSentence(v.Description), Versions: v.VersionRange.String(), Roles: describeRoles(v), Risks: v.Traps, UsedIn: usedIn,
	})
}

func (f recipeFilter) matches(v recipe.Recipe) bool {
	if f.Group != "" && f.Group != v.Group || f.Version != "" && !v.Contains(f.Version) {
		return false
	}
	text := strings.Join(append([]string{v.Name, v.Title, v.Group, v.Description}, v.Traps...), " ")
	return matchesSearch(f.Search, text)
}

func (d *recipesData) sheet() page.Sheet {
	out := page.Sheet{Name: "recipes", NoFooterLink: true, Columns: []string{"name", "title", "group", "versions", "for", "risks", "used by"}}
	for _, g := range d.Groups {
		for _, c := range g.Cards {
			out.Rows = append(out.Rows, []string{c.Name, c.Title, g.Name, c.Versions, c.Roles, strings.Join(c.Risks, "\n"), strings.Join(c.UsedIn, ", ")})
		}
	}
	return out
}

func recipeHeading(group string) string {
	if group == "gpu" {
		return "GPUs"
	}
	return fleet.Capitalize(group)
}

// describeRoles names the roles that a recipe is for, or returns "" for all.
func describeRoles(v recipe.Recipe) string {
	all := lists.Map(v.Roles, func(role fleet.Role) string { return strings.ToLower(page.RoleTitle(role)) + "s" })
	return fleet.Capitalize(strings.Join(all, " and "))
}

func firstSentence(text string) string {
	text = oneLine(text)
	if i := strings.Index(text, ". "); i > 0 {
		return text[:i+1]
	}
	return text
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

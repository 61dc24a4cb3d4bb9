package recipe

import (
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/template"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Recipe is a parameterized patch for one need, in the form of each Talos version.
type Recipe struct {
	Name         string       `json:"name" yaml:"name"`               // such as kubespan; also the prefix of its patch names
	Title        string       `json:"title" yaml:"title"`             // "KubeSpan: a WireGuard network between all nodes"
	Group        string       `json:"group" yaml:"group"`             // heading in the catalogue: system, network, disks, registries, logs, gpu, kubernetes
	Description  string       `json:"description" yaml:"description"` // what it does and when to use it
	Traps        []string     `json:"traps,omitempty" yaml:"traps"`
	Roles        []fleet.Role `json:"roles,omitempty" yaml:"roles"` // empty means all roles
	VersionRange `yaml:",inline"`
	Parameters   []Parameter    `json:"parameters" yaml:"parameters"`
	Conflicts    []Conflict     `json:"conflicts,omitempty" yaml:"conflicts"`
	Example      map[string]any `json:"example,omitempty" yaml:"example"` // sample parameters, valid on every supported version unless they say otherwise

	checks     []paramCheck
	patches    []outputTemplate
	extensions []outputTemplate // one per line
	kernelArgs []outputTemplate // one per line
	notes      []outputTemplate
}

// Conflict names another recipe that cannot be used on the same servers.
type Conflict struct {
	With         string `json:"with" yaml:"with"`
	VersionRange `yaml:",inline"`
	Why          string `json:"why" yaml:"why"`
}

// paramCheck rejects an invalid combination of parameters. Its template prints a message if something is wrong.
type paramCheck struct {
	Parameter    string `yaml:"parameter"`
	VersionRange `yaml:",inline"`
	Text         string `yaml:"text"`

	template *template.Template
}

// outputTemplate is a template for one output of a recipe on a range of versions. Output that is only whitespace is dropped.
type outputTemplate struct {
	Name         string     `yaml:"name"`
	Role         fleet.Role `yaml:"role"`
	VersionRange `yaml:",inline"`
	Text         string `yaml:"text"`

	template *template.Template
}

// recipeFile is the format of the files in recipes/.
type recipeFile struct {
	Recipe     `yaml:",inline"`
	Checks     []paramCheck     `yaml:"checks"`
	Patches    []outputTemplate `yaml:"patches"`
	Extensions []outputTemplate `yaml:"extensions"`
	KernelArgs []outputTemplate `yaml:"kernelArgs"`
	Notes      []outputTemplate `yaml:"notes"`
}

//go:embed recipes/*.yaml
var recipeFS embed.FS

var catalogue = sync.OnceValues(loadCatalogue)

// List returns all recipes, sorted by group and name.
func List() []Recipe {
	all, _ := catalogue() // a test checks that it loads
	return slices.Clone(all)
}

// Get returns the recipe with this name, or a fleet.NotFound error.
func Get(name string) (Recipe, error) {
	all, err := catalogue()
	if err != nil {
		return Recipe{}, err
	}
	names := make([]string, 0, len(all))
	for _, r := range all {
		if r.Name == name {
			return r, nil
		}
		names = append(names, r.Name)
	}
	missing := fleet.Errorf(fleet.NotFound, "unknown recipe %q", name)
	if near := fleet.SimilarWords(name, names); len(near) > 0 {
		return Recipe{}, missing.WithHint("did you mean %s?", strings.Join(near, " or "))
	}
	return Recipe{}, missing.WithHint("the recipes are %s", strings.Join(names, ", "))
}

// PatchNames returns all names that the recipe's patches can have, on any version and with any parameters.
func (r Recipe) PatchNames() []string {
	var names []string
	for _, tmpl := range r.patches {
		if name := r.patchName(tmpl); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// RestrictsToRole reports whether the recipe itself, with some parameters, limits the named patch to role.
func (r Recipe) RestrictsToRole(patch string, role fleet.Role) bool {
	return slices.ContainsFunc(r.patches, func(tmpl outputTemplate) bool {
		return r.patchName(tmpl) == patch && r.effectiveRole(tmpl.Role) == role
	})
}

func (r Recipe) patchName(tmpl outputTemplate) string {
	return strings.TrimSuffix(r.Name+"-"+tmpl.Name, "-")
}

func loadCatalogue() ([]Recipe, error) {
	names, err := fs.Glob(recipeFS, "recipes/*.yaml")
	if err != nil {
		return nil, err
	}
	var all []Recipe
	for _, name := range names {
		text, err := recipeFS.ReadFile(name)
		if err != nil {
			return nil, err
		}
		r, err := parseRecipe(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if r.Name+".yaml" != path.Base(name) {
			return nil, fmt.Errorf("%s: its name is %q", name, r.Name)
		}
		all = append(all, r)
	}

	slices.SortFunc(all, func(a, b Recipe) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}

var dnsLabel = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// parseRecipe parses a recipe strictly. Unknown fields, invalid templates and invalid version bounds are errors.
func parseRecipe(text []byte) (Recipe, error) {
	var f recipeFile
	if err := yamlnode.UnmarshalStrict(string(text), &f, yamlnode.File); err != nil {
		return Recipe{}, err
	}

	r := f.Recipe
	r.checks, r.patches, r.extensions, r.kernelArgs, r.notes = f.Checks, f.Patches, f.Extensions, f.KernelArgs, f.Notes
	if !dnsLabel.MatchString(r.Name) || r.Title == "" || r.Description == "" || r.Group == "" {
		return r, fmt.Errorf("name (a DNS label), title, group and description are needed")
	}

	if err := r.compileParameters(); err != nil {
		return r, err
	}
	for i := range r.checks {
		c := &r.checks[i]
		if err := r.compileTemplate(c.VersionRange, c.Text, &c.template); err != nil {
			return r, fmt.Errorf("check of %s: %w", c.Parameter, err)
		}
	}

	for _, list := range [][]outputTemplate{r.patches, r.extensions, r.kernelArgs, r.notes} {
		for i := range list {
			if err := r.compileTemplate(list[i].VersionRange, list[i].Text, &list[i].template); err != nil {
				return r, fmt.Errorf("%s: %w", list[i].Name, err)
			}
		}
	}
	return r, r.VersionRange.validate()
}

func (r *Recipe) compileParameters() error {
	seen := map[string]bool{}
	for i := range r.Parameters {
		p := &r.Parameters[i]
		if err := p.compile(); err != nil {
			return fmt.Errorf("parameter %s: %w", p.Name, err)
		}
		if seen[p.Name] {
			return fmt.Errorf("parameter %s is there twice", p.Name)
		}
		seen[p.Name] = true
	}
	for _, c := range r.checks {
		if !seen[c.Parameter] {
			return fmt.Errorf("a check of %q, which is no parameter", c.Parameter)
		}
	}
	for _, c := range r.Conflicts {
		if err := c.validate(); err != nil || c.Why == "" {
			return fmt.Errorf("conflict with %s: needs a reason and versions that are some", c.With)
		}
	}
	return nil
}

func (r *Recipe) compileTemplate(versions VersionRange, text string, to **template.Template) error {
	if err := versions.validate(); err != nil {
		return err
	}
	t, err := template.New(r.Name).Option("missingkey=error").Funcs(templateFuncs(oldestMinor)).Parse(text)
	*to = t
	return err
}

// ConflictPair names two recipes that cannot be used together.
type ConflictPair struct {
	A, B   string
	Reason string
}

// FindConflicts returns the pairs of the named recipes that cannot be used together on a Talos version. A recipe does not
// conflict with itself, since it may be used several times with different parameters.
func FindConflicts(version string, names ...string) ([]ConflictPair, error) {
	minor, err := parseMinor(version)
	if err != nil {
		return nil, err
	}
	var found []ConflictPair
	for _, name := range names {
		r, err := Get(name)
		if err != nil {
			return nil, err
		}
		for _, c := range r.Conflicts {
			if c.containsMinor(minor) && slices.Contains(names, c.With) {
				found = append(found, ConflictPair{A: name, B: c.With, Reason: c.Why})
			}
		}
	}
	return found, nil
}

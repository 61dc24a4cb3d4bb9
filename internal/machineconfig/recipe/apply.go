package recipe

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/template"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Params holds the parameters of a recipe by name. A value is a YAML or JSON value, or an equivalent string: lists and maps have
// one entry per line or are comma-separated, and map entries are key=value. Values other than secrets may use the server's
// ${variables}; $${ stands for a literal ${.
type Params = map[string]any

// Result is the output of a recipe for a Talos version.
type Result struct {
	Recipe    string    `json:"recipe"`
	Version   string    `json:"version"` // minor version, such as 1.14
	Patches   []Patch   `json:"patches"`
	Schematic Schematic `json:"schematic"`
	Notes     []string  `json:"notes"` // remaining manual steps, in order; plain text with commands and no secrets
}

type Patch struct {
	Name     string     `json:"name"`            // unique within a result, such as kubespan or node-taints-workers
	Role     fleet.Role `json:"role,omitempty"`  // empty for all roles
	Text     string     `json:"text"`            // may contain ${variables}
	Redacted string     `json:"shown,omitempty"` // Text with secrets replaced, for display and logs
}

// Schematic holds what a recipe adds to the server image. It never contains secrets, because schematics are public.
type Schematic struct {
	Extensions []string `json:"extensions,omitempty"` // siderolabs/nvidia-container-toolkit-lts
	KernelArgs []string `json:"kernelArgs,omitempty"`
}

// SecretPlaceholder replaces each secret in Patch.Redacted.
const SecretPlaceholder = "[secret]"

// Apply validates the parameters and renders the patches for a Talos version such as v1.14.1. Errors are of kind fleet.Invalid;
// they name each invalid parameter and suggest a fix.
func (r Recipe) Apply(version string, params Params) (Result, error) {
	minor, err := parseMinor(version)
	if err != nil {
		return Result{}, err
	}
	if !r.containsMinor(minor) {
		return Result{}, fleet.Errorf(fleet.Invalid, "recipe %s is for %s, not for Talos 1.%d", r.Name, r.VersionRange, minor).
			WithHint("%s", r.unsupportedVersionHint(minor))
	}
	values, problems := r.resolveParams(minor, params)
	if len(problems) > 0 {
		return Result{}, r.problemsError(problems)
	}
	return r.render(minor, values)
}

func (r Recipe) unsupportedVersionHint(minor int) string {
	if r.Since != "" && minor < fleet.Minor(r.Since) {
		return fmt.Sprintf("upgrade Talos to %s first", r.Since)
	}
	return "newer Talos versions need no patch for this"
}

// Check returns the problems with the parameters on a Talos version. If there are none, Apply accepts them.
func (r Recipe) Check(version string, params Params) ([]Problem, error) {
	minor, err := parseMinor(version)
	if err != nil {
		return nil, err
	}
	_, problems := r.resolveParams(minor, params)
	return problems, nil
}

// Problem describes an invalid parameter.
type Problem struct {
	Parameter string
	Text      string // such as "9 is too small"
	Hint      string // such as "write a number from 1280 to 9000"
}

func (r Recipe) problemsError(problems []Problem) error {
	var texts, hints []string
	for _, p := range problems {
		texts = append(texts, fmt.Sprintf("parameter %s: %s", p.Parameter, p.Text))
		if p.Hint != "" {
			hints = append(hints, p.Parameter+": "+p.Hint)
		}
	}
	return fleet.Errorf(fleet.Invalid, "recipe %s: %s", r.Name, strings.Join(texts, "; ")).WithHint("%s", strings.Join(hints, "; "))
}

// resolveParams parses the parameters, fills in defaults and runs the recipe's checks.
func (r Recipe) resolveParams(minor int, params Params) (map[string]any, []Problem) {
	values, problems := map[string]any{}, r.checkUnknownParams(params)
	for _, p := range r.Parameters {
		value, problem := p.resolve(minor, params)
		if problem != nil {
			problems = append(problems, *problem)
		}
		values[p.Name] = value
	}

	if len(problems) > 0 {
		return nil, problems
	}
	for _, c := range r.checks {
		if !c.containsMinor(minor) {
			continue
		}
		text, err := executeTemplate(c.template, minor, r.maskSecrets(values))
		if err != nil {
			text = err.Error()
		}
		if text = strings.Join(strings.Fields(text), " "); text != "" {
			message, hint, _ := strings.Cut(text, " | ")
			problems = append(problems, Problem{Parameter: c.Parameter, Text: message, Hint: hint})
		}
	}

	return values, problems
}

func (r Recipe) checkUnknownParams(params Params) []Problem {
	var problems []Problem
	names := lists.Map(r.Parameters, func(p Parameter) string { return p.Name })
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if slices.Contains(names, name) {
			continue
		}
		hint := "it has no parameters"
		if near := fleet.SimilarWords(name, names); len(near) > 0 {
			hint = "did you mean " + strings.Join(near, " or ") + "?"
		} else if len(names) > 0 {
			hint = "the parameters are " + strings.Join(names, ", ")
		}
		problems = append(problems, Problem{Parameter: name, Text: "unknown parameter", Hint: hint})
	}
	return problems
}

// render executes the templates. It renders the redacted text from masked values, rather than searching the output for secrets.
func (r Recipe) render(minor int, values map[string]any) (Result, error) {
	out := Result{Recipe: r.Name, Version: fmt.Sprintf("1.%d", minor)}
	masked := r.maskSecrets(values)
	for _, tmpl := range r.patches {
		text, err := tmpl.render(minor, values)
		if err != nil {
			return out, err
		}
		redacted, err := tmpl.render(minor, masked)
		if err != nil {
			return out, err
		}
		if text == "" {
			continue
		}
		header := fmt.Sprintf("# Recipe %s for Talos %s.\n", r.Name, out.Version)
		out.Patches = append(out.Patches, Patch{Name: r.patchName(tmpl), Role: r.effectiveRole(tmpl.Role), Text: header + text + "\n", Redacted: header + redacted + "\n"})
	}

	var err error
	if out.Schematic.Extensions, err = renderLines(r.extensions, minor, masked); err != nil {
		return out, err
	}
	if out.Schematic.KernelArgs, err = renderLines(r.kernelArgs, minor, masked); err != nil {
		return out, err
	}

	for _, tmpl := range r.notes {
		text, err := tmpl.render(minor, masked)
		if err != nil {
			return out, err
		}
		if text != "" {
			out.Notes = append(out.Notes, text)
		}
	}

	return out, nil
}

// effectiveRole returns a patch's own role, or else the recipe's role if it has exactly one.
func (r Recipe) effectiveRole(role fleet.Role) fleet.Role {
	if role == "" && len(r.Roles) == 1 {
		return r.Roles[0]
	}
	return role
}

// renderLines returns the distinct non-empty lines that the templates produce.
func renderLines(list []outputTemplate, minor int, values map[string]any) ([]string, error) {
	var out []string
	for _, tmpl := range list {
		text, err := tmpl.render(minor, values)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); line != "" && !slices.Contains(out, line) {
				out = append(out, line)
			}
		}
	}
	return out, nil
}

func (t outputTemplate) render(minor int, values map[string]any) (string, error) {
	if !t.containsMinor(minor) {
		return "", nil
	}
	return executeTemplate(t.template, minor, values)
}

// executeTemplate runs t, and strips surrounding blank lines and a leading document separator.
func executeTemplate(t *template.Template, minor int, values map[string]any) (string, error) {
	t, err := t.Clone()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	t.Funcs(templateFuncs(minor)).Funcs(template.FuncMap{"include": func(name string, data any) (string, error) {
		var b strings.Builder
		err := t.ExecuteTemplate(&b, name, data)
		return b.String(), err
	}})
	if err := t.Execute(&b, values); err != nil {
		return "", err
	}
	if strings.TrimSpace(b.String()) == "" {
		return "", nil
	}
	return strings.TrimPrefix(strings.TrimRight(strings.Trim(b.String(), "\n"), " \n"), "---\n"), nil
}

package configs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// These handlers serve the editor while the user types. It posts the current form, and they respond with JSON.

func writeJSON(w http.ResponseWriter, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(text) // fails only if the client is gone
	return nil
}

// completions holds the suggestions for a cursor position.
type completions struct {
	From  int          `json:"from"` // 1-based column where the replaced text starts
	Items []completion `json:"items"`
}

type completion struct {
	Label  string     `json:"label"`
	Insert string     `json:"insert"`
	Detail string     `json:"detail"`
	Kind   string     `json:"kind"` // property, value or variable
	About  *fieldInfo `json:"about,omitempty"`
}

// fieldInfo documents a field or a document kind.
type fieldInfo struct {
	Title       string   `json:"title"`
	Type        string   `json:"type"`
	Notes       []string `json:"notes"` // e.g. "Required.", "Known since Talos v1.12."
	Description []string `json:"description"`
	Values      []string `json:"values"`
	Examples    []string `json:"examples"`
}

func newFieldInfo(i client.FieldInfo) *fieldInfo {
	out := fieldInfo{Title: cmp.Or(i.Path, i.Kind), Type: i.Type, Values: i.Values, Examples: i.Examples}
	if i.Required {
		out.Notes = append(out.Notes, "Required.")
	}
	if i.Since != "" {
		out.Notes = append(out.Notes, "Available since Talos "+i.Since+".")
	}
	if i.Until != "" {
		out.Notes = append(out.Notes, "Available until Talos "+i.Until+".")
	}
	if i.Deprecated != "" {
		out.Notes = append(out.Notes, "Deprecated since Talos "+i.Deprecated+".")
	}
	if i.Instead != "" {
		out.Notes = append(out.Notes, "Replacement: "+i.Instead)
	}
	for line := range strings.SplitSeq(i.Description, "\n") {
		if line = strings.TrimSpace(line); line != "" {
			out.Description = append(out.Description, line)
		}
	}
	return &out
}

type cursorPosition struct {
	text         string
	line, column int    // 1-based, in characters
	before       string // the line up to the cursor
	version      string // the oldest Talos version that the patch targets
}

func (s *Site) parseCursor(r *http.Request) (cursorPosition, error) {
	p := cursorPosition{text: normalizeNewlines(r.PostFormValue("text"))}
	var err, columnErr error
	p.line, err = strconv.Atoi(r.PostFormValue("line"))
	p.column, columnErr = strconv.Atoi(r.PostFormValue("column"))
	lines := strings.Split(p.text, "\n")
	if err != nil || columnErr != nil || p.line < 1 || p.line > len(lines) {
		return p, fleet.Errorf(fleet.Invalid, "line %q, column %q: no such position in the text", r.PostFormValue("line"), r.PostFormValue("column"))
	}
	line := []rune(lines[p.line-1])
	p.before = string(line[:max(0, min(p.column-1, len(line)))])
	versions, err := s.Manager.FormVersions(r.Context(), requestedLayer(r))
	if err == nil {
		p.version = versions[0]
		err = patches.CheckLintable(p.version)
	}
	return p, err
}

var (
	trailingWordPattern     = regexp.MustCompile(`["']?[A-Za-z0-9_][A-Za-z0-9_./-]*$`)
	trailingVariablePattern = regexp.MustCompile(`\$\{[a-z0-9_.-]*$`)
)

// CompleteConfig responds with the completions at the cursor.
func (s *Site) CompleteConfig(w http.ResponseWriter, r *http.Request) error {
	p, err := s.parseCursor(r)
	if err != nil {
		return err
	}
	if word := trailingVariablePattern.FindString(p.before); word != "" {
		items, err := s.completeVariable(r, word)
		if err != nil {
			return err
		}
		return writeJSON(w, completions{From: p.column - utf8.RuneCountInString(word), Items: items})
	}
	out := completions{From: p.column - utf8.RuneCountInString(trailingWordPattern.FindString(p.before)), Items: []completion{}}
	for _, i := range schema.Complete([]byte(p.text), p.line, p.column, p.version) {
		kind := "value"
		if strings.HasPrefix(i.Insert, i.Label+":") {
			kind = "property"
		}
		out.Items = append(out.Items, completion{Label: i.Label, Insert: i.Insert, Detail: i.Field.Type, Kind: kind, About: newFieldInfo(i.Field)})
	}
	return writeJSON(w, out)
}

// completeVariable returns the variables that start with word: built-in variables, the layer's own, and those of a server that
// uses the layer.
func (s *Site) completeVariable(r *http.Request, word string) ([]completion, error) {
	var all []patches.VariableValue
	for _, v := range machineconfig.BuiltInVariables() {
		all = append(all, patches.VariableValue{Name: v.Name, Description: v.Description})
	}
	h, err := s.loadLayer(r.Context(), requestedLayer(r), "/edit")
	if err != nil {
		return nil, err
	}

	if d := (configEditData{layerInfo: h}); h.ServerCount > 0 {
		if s.loadExampleValues(r.Context(), &d); d.Variables != nil {
			all = d.Variables
		}
	}

	for name, value := range h.Layer.Variables {
		if !slices.ContainsFunc(all, func(v patches.VariableValue) bool { return v.Name == name }) {
			all = append(all, patches.VariableValue{Name: name, Value: value, SetBy: h.label()})
		}
	}

	out := []completion{}
	for _, v := range all {
		if strings.HasPrefix("${"+v.Name, word) {
			out = append(out, completion{Label: "${" + v.Name + "}", Insert: "${" + v.Name + "}", Detail: cmp.Or(v.Value, v.Description, v.SetBy), Kind: "variable"})
		}
	}
	return out, nil
}

// HoverConfig responds with the documentation of the field under the pointer.
func (s *Site) HoverConfig(w http.ResponseWriter, r *http.Request) error {
	p, err := s.parseCursor(r)
	if err != nil {
		return err
	}
	out := struct {
		About *fieldInfo `json:"about"`
	}{}
	if info, ok := schema.Hover([]byte(p.text), p.line, p.column, p.version); ok {
		out.About = newFieldInfo(info)
	}
	return writeJSON(w, out)
}

// diagnostic is an error or warning that the editor displays.
type diagnostic struct {
	Line       int    `json:"line"` // 1-based; 0 if it concerns no line
	Column     int    `json:"column"`
	Severity   string `json:"severity"` // error or warning
	Message    string `json:"message"`
	Suggestion string `json:"instead"` // suggested replacement; "" if none
	Servers    string `json:"servers"` // the servers it would break; "" for a lint finding
	Patch      string `json:"patch"`   // set if the problem is in another patch
	Location   string `json:"where"`   // readable location in that patch
	Href       string `json:"href"`    // link to that location; "" if the patch's owner is unknown
}

// CheckConfig responds with the diagnostics for the text, both by itself and on every server that would get it.
func (s *Site) CheckConfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.parseChange(r)
	if err != nil {
		return err
	}
	out := struct {
		Problems []diagnostic `json:"problems"`
	}{Problems: []diagnostic{}}

	if strings.TrimSpace(c.formText("text")) == "" {
		return writeJSON(w, out)
	}
	if c.formValue("name") == "" {
		c.form.Set("name", "unnamed") // the user names it before saving
	}

	found, err := s.validateChange(r.Context(), c)
	if err != nil {
		return err
	}
	lint, err := s.lintPatch(r.Context(), c)
	if err != nil {
		return err
	}

	for _, f := range lint {
		duplicate := slices.ContainsFunc(found, func(p diagnostic) bool { return p.Patch == "" && p.Line == f.Line && f.Severity == p.Severity })
		if !duplicate {
			out.Problems = append(out.Problems, f)
		}
	}

	out.Problems = append(out.Problems, found...)
	slices.SortStableFunc(out.Problems, func(a, b diagnostic) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column)) })
	return writeJSON(w, out)
}

// lintPatch lints the text by itself, for each Talos version that the patch targets.
func (s *Site) lintPatch(ctx context.Context, c configChange) ([]diagnostic, error) {
	versions, err := s.Manager.FormVersions(ctx, c.ref)
	if err != nil {
		return nil, err
	}
	var out []diagnostic
	for _, version := range versions {
		found, err := patches.LintSchemaOnly(c.formText("text"), version)
		if err != nil {
			continue // no schema for this version; the validator still runs
		}
		for _, f := range found {
			p := diagnostic{Line: f.Line, Column: f.Column, Severity: string(f.Severity), Message: f.Message, Suggestion: f.Hint}
			if !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out, nil
}

// validateChange returns the errors that would block the save, with the servers and lines they concern. If there are none, it
// returns the warnings.
func (s *Site) validateChange(ctx context.Context, c configChange) ([]diagnostic, error) {
	contents, err := s.contentsAfter(ctx, c)
	if err == nil {
		err = s.Manager.CheckLayer(ctx, c.ref, contents)
	}
	if err != nil && fleet.KindOf(err) == fleet.Internal {
		return nil, err
	}
	h := layerInfo{Ref: c.ref}
	if err := s.resolveOwner(ctx, &h); err != nil {
		return nil, err
	}

	edited := h.patchRef(c.formValue("name"))
	if err == nil {
		warnings, err := s.Manager.Warnings(ctx, c.ref, &contents)
		return groupDiagnostics(warnings, schema.Warning, edited), err
	}
	if broken, ok := errors.AsType[*patches.BrokenServersError](err); ok {
		return groupDiagnostics(broken.Groups, schema.Error, edited), nil
	}
	return []diagnostic{newDiagnostic(err.Error(), fleet.HintOf(err), "", fleet.LocationsOf(err), edited)}, nil
}

func groupDiagnostics(groups []patches.BrokenGroup, severity schema.Severity, edited page.EditedPatch) (all []diagnostic) {
	for _, g := range groups {
		p := newDiagnostic(g.Reason, g.Hint, fleet.JoinTruncated(g.Servers, records.MaxPlanNames), g.Locations, edited)
		p.Severity = string(severity)
		all = append(all, p)
	}
	return all
}

// newDiagnostic returns an error diagnostic at the first of the given locations.
func newDiagnostic(text, hint, servers string, locations []fleet.PatchLocation, edited page.EditedPatch) diagnostic {
	p := diagnostic{Severity: string(schema.Error), Message: fleet.Capitalize(text), Suggestion: hint, Servers: servers}
	if len(locations) == 0 || locations[0].Line == 0 {
		return p
	}
	loc := locations[0]
	p.Message = loc.Message()
	if !edited.Contains(loc) {
		p.Patch, p.Location, p.Href = loc.Patch, fleet.Capitalize(loc.String()), page.PatchLineURL(loc)
		return p
	}
	p.Line, p.Column = loc.Line, loc.Column
	return p
}

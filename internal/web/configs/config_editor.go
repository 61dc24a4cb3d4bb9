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

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// What the editor asks as one types: the form as it is, as text; it is answered in JSON.

// answerJSON sends what the editor asked for.
func answerJSON(w http.ResponseWriter, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(text) // a client that is gone needs no answer
	return nil
}

// completions are what can be written at a place.
type completions struct {
	From  int          `json:"from"` // column, from 1, where what is replaced begins
	Items []completion `json:"items"`
}

type completion struct {
	Label  string     `json:"label"`
	Insert string     `json:"insert"`
	Detail string     `json:"detail"`
	Kind   string     `json:"kind"` // property, value or variable
	About  *fieldInfo `json:"about,omitempty"`
}

// fieldInfo explains a field or kind.
type fieldInfo struct {
	Title       string   `json:"title"`
	Type        string   `json:"type"`
	Notes       []string `json:"notes"` // "Required.", "Since Talos v1.12."
	Description []string `json:"description"`
	Values      []string `json:"values"`
	Examples    []string `json:"examples"`
}

func infoOf(i schema.Info) *fieldInfo {
	out := fieldInfo{Title: cmp.Or(i.Path, i.Kind), Type: i.Type, Values: i.Values, Examples: i.Examples}
	if i.Required {
		out.Notes = append(out.Notes, "Required.")
	}
	if i.Since != "" {
		out.Notes = append(out.Notes, "Known since Talos "+i.Since+".")
	}
	if i.Until != "" {
		out.Notes = append(out.Notes, "Known until Talos "+i.Until+".")
	}
	if i.Deprecated != "" {
		out.Notes = append(out.Notes, "Deprecated since Talos "+i.Deprecated+".")
	}
	if i.Instead != "" {
		out.Notes = append(out.Notes, "Instead: "+i.Instead)
	}
	for line := range strings.SplitSeq(i.Description, "\n") {
		if line = strings.TrimSpace(line); line != "" {
			out.Description = append(out.Description, line)
		}
	}
	return &out
}

// editorPlace is where the cursor is.
type editorPlace struct {
	text         string
	line, column int    // from 1, in characters
	before       string // the line up to the cursor
	version      string // of Talos: the oldest that the patch is for
}

func (s *Site) editorPlace(r *http.Request) (editorPlace, error) {
	p := editorPlace{text: plainText(r.PostFormValue("text"))}
	var err, wrong error
	p.line, err = strconv.Atoi(r.PostFormValue("line"))
	p.column, wrong = strconv.Atoi(r.PostFormValue("column"))
	lines := strings.Split(p.text, "\n")
	if err != nil || wrong != nil || p.line < 1 || p.line > len(lines) {
		return p, fleet.Errorf(fleet.Invalid, "line %q, column %q: the text has no such place", r.PostFormValue("line"), r.PostFormValue("column"))
	}
	line := []rune(lines[p.line-1])
	p.before = string(line[:max(0, min(p.column-1, len(line)))])
	versions, err := s.Manager.TalosVersions(r.Context(), layerRef(r))
	if err == nil {
		p.version = versions[0]
		err = patches.CheckLintable(p.version)
	}
	return p, err
}

var (
	wordBefore     = regexp.MustCompile(`["']?[A-Za-z0-9_][A-Za-z0-9_./-]*$`)
	variableBefore = regexp.MustCompile(`\$\{[a-z0-9_.-]*$`)
)

// CompleteConfig lists what can be written at the cursor.
func (s *Site) CompleteConfig(w http.ResponseWriter, r *http.Request) error {
	p, err := s.editorPlace(r)
	if err != nil {
		return err
	}
	if word := variableBefore.FindString(p.before); word != "" {
		items, err := s.completeVariable(r, word)
		if err != nil {
			return err
		}
		return answerJSON(w, completions{From: p.column - utf8.RuneCountInString(word), Items: items})
	}
	out := completions{From: p.column - utf8.RuneCountInString(wordBefore.FindString(p.before)), Items: []completion{}}
	for _, i := range schema.Complete([]byte(p.text), p.line, p.column, p.version) {
		kind := "value"
		if strings.HasPrefix(i.Insert, i.Label+":") {
			kind = "property"
		}
		out.Items = append(out.Items, completion{Label: i.Label, Insert: i.Insert, Detail: i.Info.Type, Kind: kind, About: infoOf(i.Info)})
	}
	return answerJSON(w, out)
}

// completeVariable lists the variables whose names begin so: the built-in ones, and own ones of the layer and of a
// server that uses it.
func (s *Site) completeVariable(r *http.Request, word string) ([]completion, error) {
	var all []patches.VariableValue
	for _, v := range machineconfig.BuiltInVariables() {
		all = append(all, patches.VariableValue{Name: v.Name, Description: v.Description})
	}
	h, err := s.layer(r.Context(), layerRef(r), "/edit")
	if err != nil {
		return nil, err
	}

	if d := (configEditData{configHead: h}); h.Users > 0 {
		if s.exampleValues(r.Context(), &d); d.Variables != nil {
			all = d.Variables
		}
	}

	for name, value := range h.Layer.Variables {
		if !slices.ContainsFunc(all, func(v patches.VariableValue) bool { return v.Name == name }) {
			all = append(all, patches.VariableValue{Name: name, Value: value, SetBy: h.what()})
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

// HoverConfig explains what stands under the pointer.
func (s *Site) HoverConfig(w http.ResponseWriter, r *http.Request) error {
	p, err := s.editorPlace(r)
	if err != nil {
		return err
	}
	out := struct {
		About *fieldInfo `json:"about"`
	}{}
	if info, there := schema.Hover([]byte(p.text), p.line, p.column, p.version); there {
		out.About = infoOf(info)
	}
	return answerJSON(w, out)
}

// problem is something wrong with what is typed.
type problem struct {
	Line     int    `json:"line"` // from 1; 0: of no line
	Column   int    `json:"column"`
	Severity string `json:"severity"` // error or warning
	Message  string `json:"message"`
	Instead  string `json:"instead"` // what to write, "" where nothing is known
	Servers  string `json:"servers"` // that it would break; "" for a finding about the text alone
	Patch    string `json:"patch"`   // another patch that it shows in
	Where    string `json:"where"`   // the place in that, in words
	Href     string `json:"href"`    // leads there; "" if nobody knows whose patch it is
}

// CheckConfig says what is wrong with what is typed: of the text alone, and on every server that would get it.
func (s *Site) CheckConfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.changeFrom(r)
	if err != nil {
		return err
	}
	out := struct {
		Problems []problem `json:"problems"`
	}{Problems: []problem{}}

	if strings.TrimSpace(c.text("text")) == "" {
		return answerJSON(w, out)
	}
	if c.value("name") == "" {
		c.form.Set("name", "unnamed") // it is named before it is saved
	}

	found, err := s.refusals(r.Context(), c)
	if err != nil {
		return err
	}
	lint, err := s.findings(r.Context(), c)
	if err != nil {
		return err
	}

	for _, f := range lint {
		said := slices.ContainsFunc(found, func(p problem) bool { return p.Patch == "" && p.Line == f.Line && f.Severity == p.Severity })
		if !said {
			out.Problems = append(out.Problems, f)
		}
	}

	out.Problems = append(out.Problems, found...)
	slices.SortStableFunc(out.Problems, func(a, b problem) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column)) })
	return answerJSON(w, out)
}

// findings are what Talos of the versions that the patch is for would make of the text by itself.
func (s *Site) findings(ctx context.Context, c configChange) ([]problem, error) {
	versions, err := s.Manager.TalosVersions(ctx, c.ref)
	if err != nil {
		return nil, err
	}
	var out []problem
	for _, version := range versions {
		found, err := patches.LintSchemaOnly(c.text("text"), version)
		if err != nil {
			continue // of a version whose fields are not known, the validator says what it can
		}
		for _, f := range found {
			p := problem{Line: f.Line, Column: f.Column, Severity: string(f.Severity), Message: f.Message, Instead: f.Hint}
			if !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out, nil
}

// refusals are why the change would not be saved: which servers it would break, and where. If it would be saved, they are the warnings.
func (s *Site) refusals(ctx context.Context, c configChange) ([]problem, error) {
	contents, err := s.contentsAfter(ctx, c)
	if err == nil {
		err = s.Manager.CheckLayer(ctx, c.ref, contents)
	}
	if err != nil && fleet.KindOf(err) == fleet.Internal {
		return nil, err
	}
	h := configHead{Ref: c.ref}
	if err := s.nameLayer(ctx, &h); err != nil {
		return nil, err
	}

	edited := h.patchOf(c.value("name"))
	if err == nil {
		warnings, err := s.Manager.Warnings(ctx, c.ref, &contents)
		return problemsOf(warnings, schema.Warning, edited), err
	}
	if broken, several := errors.AsType[*patches.BrokenServersError](err); several {
		return problemsOf(broken.Groups, schema.Error, edited), nil
	}
	return []problem{problemOf(err.Error(), fleet.HintOf(err), "", fleet.LocationsOf(err), edited)}, nil
}

func problemsOf(groups []patches.BrokenGroup, severity schema.Severity, edited page.EditedPatch) (all []problem) {
	for _, g := range groups {
		p := problemOf(g.Reason, g.Hint, page.Some(g.Servers, records.PlanNames), g.Places, edited)
		p.Severity = string(severity)
		all = append(all, p)
	}
	return all
}

// problemOf is a refusal in the place that it is about.
func problemOf(text, hint, servers string, places []fleet.PatchLocation, edited page.EditedPatch) problem {
	p := problem{Severity: string(schema.Error), Message: page.Upper(text), Instead: hint, Servers: servers}
	if len(places) == 0 || places[0].Line == 0 {
		return p
	}
	at := places[0]
	p.Message = at.Message()
	if !edited.Has(at) {
		p.Patch, p.Where, p.Href = at.Patch, page.Upper(at.String()), page.PlaceHref(at)
		return p
	}
	p.Line, p.Column = at.Line, at.Column
	return p
}

package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// moderniseData is the page that rewrites patches: what could be, and one patch or text with what it would become.
type moderniseData struct {
	Old        []oldPatch
	Alone      bool // patches of single servers are listed too
	Layer      string
	Patch      string
	Version    string
	All        bool
	Versions   []page.Option
	Schematics []page.Option
	Rewriting  *modernised
}

// oldPatch is a patch in the list.
type oldPatch struct {
	Layer, In  string // as in addresses, in words
	Patch      string
	Version    string
	Off        bool
	Deprecated bool
	Problem    string
}

// modernised is an old text beside a new one. That of a layer holds no secrets; a pasted one is as it was given.
type modernised struct {
	Result     modernise.Result
	Old, New   string
	Version    string
	Lines      []sideLine
	In         string // layer and patch in words; "" for pasted text
	Plan       *patches.Plan
	Patches    []string // that the old one becomes
	Schematics []string
	Base       string
}

// moderniseForm and pasteForm name the forms: for the patch of a layer, and for any text.
const (
	moderniseForm = "modernise"
	pasteForm     = "paste"
)

// Modernise is the page: all that is old, or one patch of a layer.
func (s *Site) Modernise(r *http.Request) (page.View, error) {
	d, err := s.moderniseData(r)
	if err != nil {
		return page.View{}, err
	}
	if page.AsksOnly(r) {
		return s.moderniseText(r, d)
	}
	if d.Layer != "" {
		if d.Rewriting, err = s.rewriting(r.Context(), d); err != nil {
			return page.View{}, err
		}
	} else if d.Old, err = s.oldPatches(r.Context(), d); err != nil {
		return page.View{}, err
	}
	return s.moderniseView(d), nil
}

func (s *Site) moderniseView(d moderniseData) page.View {
	v := page.View{
		Title: "Update old patches", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: d.address(), Wants: page.ChangeOf(),
		Body: func([]fleet.LogLine) templ.Component { return modernisePage(d) },
		Same: []page.Command{{
			What: "Rewrite a file, without a manager", CLI: "config modernise FILE --talos-version " + cmp.Or(d.Version, machineconfig.NewestTalos()),
			API: "POST /api/v1/modernise " + jsonOf(map[string]any{"text": "machine: {}", "talosVersion": cmp.Or(d.Version, machineconfig.NewestTalos())}),
		}},
	}
	if d.Layer != "" {
		v.Title, v.Crumbs = d.Patch, append(v.Crumbs, page.Crumb{Name: "Update old patches", Href: "/modernise"})
		v.Same = d.commands()
		return v
	}
	if d.Rewriting == nil {
		v.Parts, v.Wants = []page.Part{page.PartOf("modernise-list", d, moderniseList)}, page.ChangeOf("clusters", "configs")
		v.Sheet = func() (page.Sheet, error) { return d.sheet(), nil }
	}
	return v
}

func (d *moderniseData) address() string {
	q := url.Values{}
	if d.Alone {
		q.Set("servers", "true")
	}
	if d.Version != "" {
		q.Set("version", d.Version)
	}
	if d.Layer != "" {
		q.Set("layer", d.Layer)
		q.Set("patch", d.Patch)
		if d.All {
			q.Set("all", "true")
		}
	}
	if len(q) == 0 {
		return "/modernise"
	}
	return "/modernise?" + q.Encode()
}

// commands are what does the same for the patch of a layer.
func (d *moderniseData) commands() []page.Command {
	l, err := fleet.ParseLayerRef(d.Layer)
	if err != nil {
		return nil
	}
	cli, body := "patch modernise "+page.ShellWord(d.Layer)+" "+page.ShellWord(d.Patch), map[string]any{}
	if d.Version != "" {
		cli += " --talos-version " + page.ShellWord(d.Version)
		body["talosVersion"] = d.Version
	}
	if d.All {
		cli += " --all"
		body["all"] = true
	}
	path, query := layerAPI(l)
	path = "POST " + path + "/patches/" + url.PathEscape(d.Patch) + "/modernise" + query + " "
	apply := path + jsonOf(body)
	body["dryRun"] = true
	return []page.Command{
		{What: "Only look", CLI: cli + " --dry-run", API: path + jsonOf(body)},
		{What: "Rewrite it", CLI: cli, API: apply},
	}
}

func (d *moderniseData) sheet() page.Sheet {
	out := page.Sheet{Name: "old-patches", Columns: []string{"layer", "patch", "talos", "what can be done", "off", "problem"}}
	for _, p := range d.Old {
		out.Rows = append(out.Rows, []string{p.Layer, p.Patch, p.Version, p.status().Word, yesNo(p.Off), p.Problem})
	}
	return out
}

func (s *Site) moderniseData(r *http.Request) (d moderniseData, err error) {
	ctx := r.Context()
	value := func(name string) string { return r.FormValue(name) }
	d = moderniseData{Layer: value("layer"), Patch: value("patch"), Version: value("version"), All: value("all") == "true", Alone: value("servers") == "true"}
	if d.Versions, err = s.talosVersions(ctx, page.Option{Value: "", Name: "The version of its clusters"}); err != nil {
		return d, err
	}
	d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "None"})
	return d, err
}

func (s *Site) oldPatches(ctx context.Context, d moderniseData) ([]oldPatch, error) {
	all, err := s.Manager.ListLegacyPatches(ctx, d.Version, d.Alone)
	var out []oldPatch
	for _, p := range all {
		out = append(out, oldPatch{Layer: p.Layer.Name(), In: records.SayLayer(p.Layer), Patch: p.Patch, Version: p.TalosVersion, Off: p.Off, Deprecated: p.Deprecated, Problem: p.Problem})
	}
	return out, err
}

// status says what can be done for a patch of the list.
func (p oldPatch) status() page.Status {
	switch {
	case p.Problem != "":
		return page.Status{Tone: page.Attention, Word: "Cannot be read", Detail: p.Problem}
	case p.Deprecated:
		return page.Status{Tone: "", Word: "Deprecated form", Detail: "Talos " + p.Version + " still accepts it"}
	}
	return page.Status{Tone: page.Attention, Word: "Out of date", Detail: "Talos " + p.Version + " does not accept it"}
}

// to is where a patch of the list is rewritten.
func (p oldPatch) to() string {
	d := moderniseData{Layer: p.Layer, Patch: p.Patch, Version: p.Version, All: p.Deprecated}
	return d.address()
}

// rewriting tries the patch of a layer.
func (s *Site) rewriting(ctx context.Context, d moderniseData) (*modernised, error) {
	ref, err := fleet.ParseLayerRef(d.Layer)
	if err != nil {
		return nil, err
	}
	l, _, err := s.Manager.Layer(ctx, ref)
	if err != nil {
		return nil, err
	}
	made, err := s.Manager.Modernise(ctx, access.Actor(ctx), ref, d.Patch, manage.ModerniseOptions{TalosVersion: d.Version, All: d.All, DryRun: true}, patches.SaveOptions{})
	if err != nil {
		return nil, err
	}
	shown := l.Clone()
	if _, err := s.Manager.Redact(ctx, &shown); err != nil {
		return nil, err
	}
	out := rewritten(shown.PatchText(d.Patch), made.TalosVersion, &made.Result)
	out.In, out.Plan, out.Patches, out.Schematics, out.Base = "Patch "+d.Patch+" of "+records.SayLayer(ref), &made.Plan, made.Patches, made.Schematics, store.BaseRevision(l)
	return out, nil
}

// rewritten puts an old text and what it became side by side.
func rewritten(old, version string, made *modernise.Result) *modernised {
	out := &modernised{Result: *made, Version: version, Old: old, New: made.Text}
	if strings.TrimSpace(made.ControlPlane) != "" {
		if strings.TrimSpace(made.Text) != "" {
			out.New = strings.TrimRight(made.Text, "\n") + "\n---\n"
		}
		out.New += "# For control planes only: a patch of its own.\n" + strings.TrimPrefix(made.ControlPlane, "---\n")
	}
	out.Lines = sideBySide(out.Old, out.New)
	return out
}

// ModernisePasted leads to a pasted text and what it becomes.
func (s *Site) ModernisePasted(w http.ResponseWriter, r *http.Request) error {
	return s.Preview(w, r, "/modernise", s.Modernise)
}

// moderniseText rewrites a text that was pasted.
func (s *Site) moderniseText(r *http.Request, d moderniseData) (page.View, error) {
	text := strings.ReplaceAll(r.PostFormValue("text"), "\r\n", "\n")
	version := cmp.Or(r.PostFormValue("version"), machineconfig.NewestTalos())
	made, err := patches.ModerniseText(text, version, modernise.Options{Role: fleet.Role(r.PostFormValue("role")), All: r.PostFormValue("all") == "true"})
	if err == nil && strings.TrimSpace(text) == "" {
		err = fleet.Errorf(fleet.Invalid, "there is no text to rewrite").WithHint("paste a patch, or choose one of the list")
	}
	if err != nil {
		return page.View{}, page.RefusedForm{Load: s.Modernise, Why: err}
	}
	d.Rewriting, d.Version = rewritten(text, version, made), ""
	return s.moderniseView(d), nil
}

// ModernisePatch puts the new form of a patch in the place of the old one.
func (s *Site) ModernisePatch(w http.ResponseWriter, r *http.Request) error {
	ctx, value := r.Context(), func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	ref, err := fleet.ParseLayerRef(value("layer"))
	if err != nil {
		return err
	}
	how := manage.ModerniseOptions{TalosVersion: value("version"), All: value("all") == "true", Schematic: value("schematic")}
	save := patches.SaveOptions{Reason: value("why"), Base: value("base"), Draft: value("draft") == "true"}
	made, err := s.Manager.Modernise(ctx, access.Actor(ctx), ref, value("patch"), how, save)
	if err != nil {
		return s.Again(w, r, s.Modernise, err)
	}
	return s.Done(w, r, page.LayerPage(ref, "", nil), saidOfModernising(value("patch"), ref, made, save.Draft))
}

func saidOfModernising(patch string, ref patches.LayerRef, made manage.ModerniseResult, draft bool) string {
	text := "Patch " + patch + " of " + records.SayLayer(ref)
	switch {
	case !made.Saved:
		return text + " is up to date for Talos " + made.TalosVersion
	case draft:
		text += ": the new one is saved as a draft"
	case len(made.Patches) == 0:
		text += " is removed: the new one was empty"
	default:
		text += " is updated for Talos " + made.TalosVersion
	}
	if made.Schematic != nil {
		text += "; added to schematic " + made.Schematic.Name
	}
	return text
}

// proofStatus says what the proof found.
func proofStatus(w *modernised) page.Status {
	p := w.Result.Proof
	switch p.Verdict {
	case modernise.Equal:
		return page.Status{Tone: page.Ok, Word: "Proven equal", Detail: "Nodes do the same with both."}
	case modernise.EqualOlder:
		return page.Status{Tone: page.Ok, Word: "Proven equal", Detail: "The new one does on " + w.Version + " what the old one did on Talos " + p.Against + "."}
	case modernise.Differs:
		return page.Status{Tone: page.Attention, Word: "Differs", Detail: "The new one does something else in " + page.Count(len(p.Differences), "place") + ": see below."}
	case modernise.Unproven:
		return page.Status{Tone: page.Attention, Word: "Not proven", Detail: "No Talos version accepts the old one, so they cannot be compared: " + p.Problem}
	}
	return page.Status{Tone: page.Broken, Word: "Refused", Detail: "Talos " + w.Version + " refuses the new one: " + p.Problem}
}

// mayApply says whether the new form may be saved: at once, or as a draft.
func (w *modernised) mayApply() (now, draft bool) {
	if !w.Result.Changed || w.Result.Proof.Verdict == modernise.Refused {
		return false, false
	}
	proven := w.Result.Proof.Verdict == modernise.Equal || w.Result.Proof.Verdict == modernise.EqualOlder
	return proven && w.Plan != nil && len(w.Plan.Broken) == 0, true
}

// atLine says where in the old text something stands.
func atLine(line int, path string) string {
	if line == 0 {
		return path
	}
	return strings.TrimSpace("line " + strconv.Itoa(line) + " " + path)
}

func orNothing(text string) string {
	if text == "" {
		return "nothing"
	}
	return text
}

// noteStatus says how much a note matters.
func noteStatus(kind modernise.NoteKind) page.Status {
	switch kind {
	case modernise.ByHand:
		return page.Status{Tone: page.Attention, Word: "Do this by hand", Detail: ""}
	case modernise.ToSchematic:
		return page.Status{Tone: page.Attention, Word: "For the schematic", Detail: ""}
	}
	return page.Status{Tone: "", Word: "Hint", Detail: ""}
}

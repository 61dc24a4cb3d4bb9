package configs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// moderniseData is the view model of the page that rewrites old patches. It holds either the list of candidates or one rewrite.
type moderniseData struct {
	OldPatches        []oldPatch
	IncludeServers    bool // also list the patches of single servers
	Layer             string
	Patch             string
	Version           string
	IncludeDeprecated bool
	Versions          []page.Option
	Schematics        []page.Option
	Rewrite           *rewriteResult
}

// oldPatch is a row in the list of outdated patches.
type oldPatch struct {
	Layer, LayerLabel string // as in URLs; for display
	Patch             string
	Version           string
	Disabled          bool
	Deprecated        bool
	Problem           string
}

// rewriteResult holds an old text and its rewrite. A layer's patch is redacted; pasted text is not.
type rewriteResult struct {
	Result       modernise.Result
	Old, New     string
	Version      string
	Lines        []diffRow
	Title        string // names the layer and patch; "" for pasted text
	Plan         *patches.Plan
	Patches      []string // the patches that replace the old one
	Schematics   []string
	BaseRevision string
}

// Names of the forms for a layer's patch and for pasted text.
const (
	moderniseForm = "modernise"
	pasteForm     = "paste"
)

// LoadModernisePage lists all outdated patches, or shows the rewrite of one.
func (s *Site) LoadModernisePage(r *http.Request) (page.View, error) {
	d, err := s.loadModerniseData(r)
	if err != nil {
		return page.View{}, err
	}
	if page.IsPreview(r) {
		return s.loadPastedRewrite(r, d)
	}
	if d.Layer != "" {
		if d.Rewrite, err = s.previewRewrite(r.Context(), d); err != nil {
			return page.View{}, err
		}
	} else if d.OldPatches, err = s.listOldPatches(r.Context(), d); err != nil {
		return page.View{}, err
	}
	return s.moderniseView(d), nil
}

func (s *Site) moderniseView(d moderniseData) page.View {
	v := page.View{
		Title: "Migrate patches", Section: "/configs", Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}}, Address: d.pageURL(), ReloadOn: page.MatchTables(),
		Body: func([]fleet.LogLine) templ.Component { return modernisePage(d) },
		Commands: []page.Command{{
			Label: "Migrate a local file", CLI: "config migrate FILE --talos-version " + cmp.Or(d.Version, machineconfig.NewestTalos()),
			API: "POST /api/v1/modernise " + formatJSON(map[string]any{"text": "machine: {}", "talosVersion": cmp.Or(d.Version, machineconfig.NewestTalos())}),
		}},
	}
	if d.Layer != "" {
		v.Title, v.Crumbs = d.Patch, append(v.Crumbs, page.Crumb{Name: "Migrate patches", Href: "/modernise"})
		v.Commands = d.commands()
		return v
	}
	if d.Rewrite == nil {
		v.Parts, v.ReloadOn = []page.Part{page.NewPart("modernise-list", d, moderniseList)}, page.MatchTables("clusters", "configs")
		v.Sheet = func() (page.Sheet, error) { return d.sheet(), nil }
	}
	return v
}

func (d *moderniseData) pageURL() string {
	q := url.Values{}
	if d.IncludeServers {
		q.Set("servers", "true")
	}
	if d.Version != "" {
		q.Set("version", d.Version)
	}
	if d.Layer != "" {
		q.Set("layer", d.Layer)
		q.Set("patch", d.Patch)
		if d.IncludeDeprecated {
			q.Set("all", "true")
		}
	}
	if len(q) == 0 {
		return "/modernise"
	}
	return "/modernise?" + q.Encode()
}

// commands returns the CLI and REST equivalents for a layer's patch.
func (d *moderniseData) commands() []page.Command {
	l, err := fleet.ParseLayerRef(d.Layer)
	if err != nil {
		return nil
	}
	cli, body := "patch migrate "+page.ShellQuote(d.Layer)+" "+page.ShellQuote(d.Patch), map[string]any{}
	if d.Version != "" {
		cli += " --talos-version " + page.ShellQuote(d.Version)
		body["talosVersion"] = d.Version
	}
	if d.IncludeDeprecated {
		cli += " --all"
		body["all"] = true
	}
	path, query := layerAPIPath(l)
	path = "POST " + path + "/patches/" + url.PathEscape(d.Patch) + "/modernise" + query + " "
	apply := path + formatJSON(body)
	body["dryRun"] = true
	return []page.Command{
		{Label: "Preview the migration", CLI: cli + " --dry-run", API: path + formatJSON(body)},
		{Label: "Migrate it", CLI: cli, API: apply},
	}
}

func (d *moderniseData) sheet() page.Sheet {
	out := page.Sheet{Name: "old-patches", Title: "patches", Columns: []string{"layer", "patch", "talos", "what can be done", "off", "problem"}}
	for _, p := range d.OldPatches {
		out.Rows = append(out.Rows, []string{p.Layer, p.Patch, p.Version, p.status().Exported(), strconv.FormatBool(p.Disabled), p.Problem})
	}
	return out
}

func (s *Site) loadModerniseData(r *http.Request) (d moderniseData, err error) {
	ctx := r.Context()
	value := func(name string) string { return r.FormValue(name) }
	d = moderniseData{Layer: value("layer"), Patch: value("patch"), Version: value("version"), IncludeDeprecated: value("all") == "true", IncludeServers: value("servers") == "true"}
	if d.Versions, err = s.talosVersionOptions(ctx, page.Option{Value: "", Name: "Cluster version"}); err != nil {
		return d, err
	}
	d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "None"})
	return d, err
}

func (s *Site) listOldPatches(ctx context.Context, d moderniseData) ([]oldPatch, error) {
	all, err := s.Manager.ListLegacyPatches(ctx, d.Version, d.IncludeServers)
	var out []oldPatch
	for _, p := range all {
		out = append(out, oldPatch{Layer: p.Layer.Name(), LayerLabel: records.DescribeLayer(p.Layer), Patch: p.Patch, Version: p.TalosVersion, Disabled: p.Off, Deprecated: p.Deprecated, Problem: p.Problem})
	}
	return out, err
}

func (p oldPatch) status() page.Status {
	switch {
	case p.Problem != "":
		return page.Status{Tone: page.Attention, Label: "Invalid", Word: "Cannot be read", Detail: p.Problem}
	case p.Deprecated:
		return page.Status{Tone: "", Label: "Deprecated", Word: "Deprecated form", Detail: "Talos " + p.Version + " still accepts it"}
	}
	return page.Status{Tone: page.Attention, Label: "Out of date", Detail: "Talos " + p.Version + " does not accept it"}
}

func (p oldPatch) rewriteURL() string {
	d := moderniseData{Layer: p.Layer, Patch: p.Patch, Version: p.Version, IncludeDeprecated: p.Deprecated}
	return d.pageURL()
}

// previewRewrite rewrites a layer's patch in a dry run.
func (s *Site) previewRewrite(ctx context.Context, d moderniseData) (*rewriteResult, error) {
	ref, err := fleet.ParseLayerRef(d.Layer)
	if err != nil {
		return nil, err
	}
	l, _, err := s.Manager.Layer(ctx, ref)
	if err != nil {
		return nil, err
	}
	result, err := s.Manager.Modernise(ctx, access.Actor(ctx), ref, d.Patch, manage.ModerniseOptions{TalosVersion: d.Version, All: d.IncludeDeprecated, DryRun: true}, patches.SaveOptions{})
	if err != nil {
		return nil, err
	}
	redacted := l.Clone()
	if _, err := s.Manager.RedactContents(ctx, &redacted); err != nil {
		return nil, err
	}
	out := newRewriteResult(redacted.PatchText(d.Patch), result.TalosVersion, &result.Result)
	out.Title, out.Plan, out.Patches, out.Schematics, out.BaseRevision = "Patch "+d.Patch+" of "+records.DescribeLayer(ref), &result.Plan, result.Patches, result.Schematics, store.BaseRevision(l)
	return out, nil
}

// newRewriteResult lays out an old text and its rewrite side by side.
func newRewriteResult(old, version string, result *modernise.Result) *rewriteResult {
	out := &rewriteResult{Result: *result, Version: version, Old: old, New: result.Text}
	if strings.TrimSpace(result.ControlPlane) != "" {
		if strings.TrimSpace(result.Text) != "" {
			out.New = strings.TrimRight(result.Text, "\n") + "\n---\n"
		}
		out.New += "# For control planes only: a patch of its own.\n" + strings.TrimPrefix(result.ControlPlane, "---\n")
	}
	out.Lines = sideBySide(out.Old, out.New)
	return out
}

// ModernisePasted redirects to the preview of a pasted text's rewrite.
func (s *Site) ModernisePasted(w http.ResponseWriter, r *http.Request) error {
	return s.RedirectToPreview(w, r, "/modernise", s.LoadModernisePage)
}

func (s *Site) loadPastedRewrite(r *http.Request, d moderniseData) (page.View, error) {
	text := strings.ReplaceAll(r.PostFormValue("text"), "\r\n", "\n")
	version := cmp.Or(r.PostFormValue("version"), machineconfig.NewestTalos())
	result, err := patches.ModerniseText(text, version, modernise.Options{Role: fleet.Role(r.PostFormValue("role")), IncludeDeprecated: r.PostFormValue("all") == "true"})
	if err == nil && strings.TrimSpace(text) == "" {
		err = fleet.Errorf(fleet.Invalid, "there is no patch to migrate").WithHint("paste a patch, or choose one from the list")
	}
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadModernisePage, Err: err}
	}
	d.Rewrite, d.Version = newRewriteResult(text, version, result), ""
	return s.moderniseView(d), nil
}

// ModernisePatch replaces a patch with its rewrite.
func (s *Site) ModernisePatch(w http.ResponseWriter, r *http.Request) error {
	ctx, value := r.Context(), func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	ref, err := fleet.ParseLayerRef(value("layer"))
	if err != nil {
		return err
	}
	opts := manage.ModerniseOptions{TalosVersion: value("version"), All: value("all") == "true", Schematic: value("schematic")}
	save := patches.SaveOptions{Reason: value("why"), Base: value("base"), Draft: value("draft") == "true"}
	result, err := s.Manager.Modernise(ctx, access.Actor(ctx), ref, value("patch"), opts, save)
	if err != nil {
		return s.RejectForm(w, r, s.LoadModernisePage, err)
	}
	return s.RedirectDone(w, r, page.LayerURL(ref, "", nil), modernisedMessage(value("patch"), ref, result, save.Draft))
}

func modernisedMessage(patch string, ref patches.LayerRef, result manage.ModerniseResult, draft bool) string {
	text := "Patch " + patch + " of " + records.DescribeLayer(ref)
	switch {
	case !result.Saved:
		return text + " is up to date for Talos " + result.TalosVersion
	case draft:
		text += ": the migrated patch is saved as a draft"
	case len(result.Patches) == 0:
		text += " was removed: the migrated patch was empty"
	default:
		text += " was migrated to Talos " + result.TalosVersion
	}
	if result.Schematic != nil {
		text += "; added to schematic " + result.Schematic.Name
	}
	return text
}

// proofStatus returns the result of the equivalence proof as a status.
func proofStatus(rewrite *rewriteResult) page.Status {
	p := rewrite.Result.Proof
	switch p.Verdict {
	case modernise.Equal:
		return page.Status{Tone: page.Ok, Label: "Equivalent", Detail: "Both have the same effect on nodes."}
	case modernise.EqualOlder:
		return page.Status{Tone: page.Ok, Label: "Equivalent", Detail: "The new patch has the same effect on " + rewrite.Version + " as the old one on Talos " + p.Against + "."}
	case modernise.Differs:
		return page.Status{Tone: page.Attention, Label: "Differs", Detail: "The new patch differs in " + fleet.FormatCount(len(p.Differences), "place") + ": see below."}
	case modernise.Unproven:
		return page.Status{Tone: page.Attention, Label: "Not verified", Detail: "No Talos version accepts the old patch, so they cannot be compared: " + p.Problem}
	}
	return page.Status{Tone: page.Broken, Label: "Rejected", Detail: "Talos " + rewrite.Version + " rejects the new patch: " + p.Problem}
}

// canSave reports whether the rewrite may be saved directly, and whether it may be saved as a draft.
func (r *rewriteResult) canSave() (direct, draft bool) {
	if !r.Result.Changed || r.Result.Proof.Verdict == modernise.Refused {
		return false, false
	}
	proven := r.Result.Proof.Verdict == modernise.Equal || r.Result.Proof.Verdict == modernise.EqualOlder
	return proven && r.Plan != nil && len(r.Plan.Broken) == 0, true
}

// formatLocation formats a position in the old text.
func formatLocation(line int, path string) string {
	if line == 0 {
		return path
	}
	return strings.TrimSpace("line " + strconv.Itoa(line) + " " + path)
}

func textOrNothing(text string) string {
	if text == "" {
		return "nothing"
	}
	return text
}

func noteStatus(kind modernise.NoteKind) page.Status {
	switch kind {
	case modernise.ByHand:
		return page.Status{Tone: page.Attention, Label: "Manual step", Detail: ""}
	case modernise.ToSchematic:
		return page.Status{Tone: page.Attention, Label: "Schematic change", Detail: ""}
	}
	return page.Status{Tone: "", Label: "Hint", Detail: ""}
}

// whomToAsk is page.WhomToAsk for the layer of the patch.
func (d moderniseData) whomToAsk(ctx context.Context, action string) string {
	ref, _ := fleet.ParseLayerRef(d.Layer) // the loader has read this layer
	return page.WhomToAsk(ctx, action, page.LayerURL(ref, "", nil))
}

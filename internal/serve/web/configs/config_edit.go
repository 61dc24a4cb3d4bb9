package configs

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// configEditData is the view model of the patch editor.
type configEditData struct {
	layerInfo
	New          bool
	IsDraft      bool
	Patch        fleet.Patch // redacted unless the user requested the secrets
	Redacted     bool        // secrets were removed from Patch
	SecretsShown bool
	Server       string // the server whose variable values are shown; "" if none
	Variables    []patches.VariableValue
	Line         int // the line that an error linked to; 0 if none
}

// LoadEditorPage loads the editor for a new patch, a live patch or a patch of the draft.
func (s *Site) LoadEditorPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), "/edit")
	if err != nil {
		return page.View{}, err
	}
	d := configEditData{layerInfo: h, IsDraft: r.FormValue("of") == "draft"}
	name := r.FormValue("patch")
	if d.New = name == ""; !d.New {
		if err := s.loadEditedPatch(ctx, &d, name); err != nil {
			return page.View{}, err
		}
	}
	s.loadExampleValues(ctx, &d)
	d.Line, _ = strconv.Atoi(r.FormValue("line"))
	v := h.newView(cmp.Or(d.Patch.Name, "New patch"), configEditPage(d), patchCommands(d)...)
	v.Address = editorURL(h, d.Patch.Name, d.IsDraft)
	if d.New {
		v.Address = h.pageURL("/edit")
	}
	if v.EditedPatch = d.editedPatch(ctx); d.mayDraft(ctx) {
		v.Scripts = []string{"editor.min.js"}
	}
	return v, nil
}

func (s *Site) loadEditedPatch(ctx context.Context, d *configEditData, name string) error {
	c := d.contents(d.IsDraft)
	i := c.PatchIndex(name)
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "%s has no patch %s", d.label(), name).WithHint("it may have been renamed or removed; check the patch list")
	}
	d.Patch = c.Patches[i]
	unredacted, err := s.Manager.PreviewEdit(ctx, d.Ref, d.IsDraft, func(*fleet.Contents) error { return nil })
	if err != nil {
		return err
	}
	hasSecrets := unredacted.PatchText(name) != d.Patch.Text
	if d.wereSecretsRequested(ctx) {
		d.Patch.Text, d.SecretsShown = unredacted.PatchText(name), hasSecrets
		return nil
	}
	d.Redacted = hasSecrets
	return nil
}

// secretsOfField names the layer in the stored form of ShowSecrets, so that the form opens no other layer.
const secretsOfField = "secrets-of"

func (d configEditData) wereSecretsRequested(ctx context.Context) bool {
	f := page.SentFormFrom(ctx)
	return f.ShowSecrets && f.Form.Get(secretsOfField) == d.pageURL("") && page.MayPost(ctx, d.pageURL("/secrets"))
}

// loadExampleValues sets d.Variables to the values on one of the layer's servers. It ignores errors: the page works without them.
func (s *Site) loadExampleValues(ctx context.Context, d *configEditData) {
	const maxAttempts = 3
	for _, v := range d.ServerOptions[:min(len(d.ServerOptions), maxAttempts)] {
		values, err := s.Manager.Variables(ctx, v.Value)
		if err == nil {
			d.Server, d.Variables = v.Name, values
			return
		}
	}
}

func patchCommands(d configEditData) []page.Command {
	if d.New {
		return []page.Command{{Label: "Add a patch", CLI: "patch add " + d.cliRef() + " NAME @FILE --dry-run", API: "POST " + d.apiPath("/patches") + ` {"patch": {"name": "NAME", "text": "…"}}`}}
	}
	name := d.Patch.Name
	return []page.Command{
		{Label: "Preview a change", CLI: "patch update " + d.cliRef() + " " + name + " @FILE --dry-run", API: `POST /api/v1/plan {"layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
		{Label: "Update it", CLI: "patch update " + d.cliRef() + " " + name + " @FILE", API: "PATCH " + d.apiPath("/patches/"+name) + ` {"text": "…", "why": "…"}`},
		{Label: "Validate it", CLI: "", API: `POST /api/v1/lint {"text": "…", "talosVersion": "` + d.Versions[0] + `"}`},
	}
}

// ShowSecrets records an audit event and then opens the editor with the patch unredacted.
func (s *Site) ShowSecrets(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), "/edit")
	if err != nil {
		return err
	}
	ref := h.Ref
	r.PostForm.Set(secretsOfField, h.pageURL(""))
	c, err := s.Manager.PreviewEdit(ctx, ref, r.PostFormValue("of") == "draft", func(*fleet.Contents) error { return nil })
	if err != nil {
		return err
	}
	if _, err := s.Manager.RedactOrAudit(ctx, access.Actor(ctx), ref, true, &c); err != nil {
		return err
	}
	return s.RedirectWithForm(w, r, editorURL(layerInfo{Ref: ref}, r.PostFormValue("patch"), r.PostFormValue("of") == "draft"), page.SentForm{Form: r.PostForm, ShowSecrets: true})
}

// ReturnToEditor goes back from the plan to the editor, preserving the input.
func (s *Site) ReturnToEditor(w http.ResponseWriter, r *http.Request) error {
	f := page.SentForm{Form: r.PostForm}
	v, err := s.formPageLoader(r.PostFormValue("do"))(f.ApplyTo(r))
	if err != nil {
		return err
	}
	return s.RedirectWithForm(w, r, v.Address, f)
}

// excerptLine is the line that an error points to, or a line of its context.
type excerptLine struct {
	Number  int
	Text    string
	IsError bool
}

// errorLine returns the line to highlight, or 0. It comes from the page's notice or from the link that led here.
func (d configEditData) errorLine(ctx context.Context) int {
	if !page.WasRejected(ctx, "patch") {
		return d.Line
	}
	n, _ := page.NoticeFrom(ctx)
	edited := d.editedPatch(ctx)
	for _, p := range n.Locations {
		if edited.Contains(p) {
			return p.Line
		}
	}
	return 0
}

// editedPatch identifies the edited patch the way errors do.
func (d configEditData) editedPatch(ctx context.Context) page.EditedPatch {
	return d.patchRef(page.FieldValue(ctx, "patch", "name", d.Patch.Name))
}

// linesAround returns the given line of text with its context, or nil if line is 0.
func linesAround(text string, line int) []excerptLine {
	const contextLines = 2
	if line == 0 {
		return nil
	}
	lines := strings.Split(normalizeNewlines(text), "\n")
	var out []excerptLine
	for i := max(1, line-contextLines); i <= min(len(lines), line+contextLines); i++ {
		out = append(out, excerptLine{Number: i, Text: lines[i-1], IsError: i == line})
	}
	return out
}

// normalizeNewlines undoes the CRLF conversion that browsers apply to form fields.
func normalizeNewlines(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

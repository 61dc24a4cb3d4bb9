package configs

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// configEditData is the page that a patch is written on.
type configEditData struct {
	configHead
	New       bool
	OfDraft   bool
	Patch     fleet.Patch // without secrets, unless somebody asked for them
	Hidden    bool        // secrets were taken out of this one
	Shown     bool        // it is shown with its secrets
	Server    string      // name of the one whose values are shown; "" for none
	Variables []patches.VariableValue
	Line      int // that a refusal led to; 0: none
}

// ConfigEdit is the page that a patch is written on: a new one, or one of what is in effect or of the draft.
func (s *Site) ConfigEdit(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.layer(ctx, layerRef(r), "/edit")
	if err != nil {
		return page.View{}, err
	}
	d := configEditData{configHead: h, OfDraft: r.FormValue("of") == "draft"}
	name := r.FormValue("patch")
	if d.New = name == ""; !d.New {
		if err := s.editedPatch(ctx, &d, name); err != nil {
			return page.View{}, err
		}
	}
	s.exampleValues(ctx, &d)
	d.Line, _ = strconv.Atoi(r.FormValue("line"))
	v := h.view(cmp.Or(d.Patch.Name, "New patch"), configEditPage(d), patchCommands(d)...)
	v.Address = editAddress(h, d.Patch.Name, d.OfDraft)
	if d.New {
		v.Address = h.at("/edit")
	}
	v.Scripts, v.Edits = []string{"editor.min.js"}, d.edited(ctx)
	return v, nil
}

// editedPatch finds the patch that is edited.
func (s *Site) editedPatch(ctx context.Context, d *configEditData, name string) error {
	c := d.contents(d.OfDraft)
	i := c.PatchIndex(name)
	if i < 0 {
		return fleet.Errorf(fleet.NotFound, "%s has no patch %s", d.what(), name).WithHint("it may have been renamed or removed; its page lists those that there are")
	}
	d.Patch = c.Patches[i]
	whole, err := s.Manager.PreviewEdit(ctx, d.Ref, d.OfDraft, func(*fleet.Contents) error { return nil })
	if err != nil {
		return err
	}
	secret := whole.PatchText(name) != d.Patch.Text
	if page.SentFrom(ctx).Secrets {
		d.Patch.Text, d.Shown = whole.PatchText(name), secret
		return nil
	}
	d.Hidden = secret
	return nil
}

// exampleValues shows what variables stand for on one of the servers. Where they cannot be told, the page does without.
func (s *Site) exampleValues(ctx context.Context, d *configEditData) {
	const few = 3 // tries
	for _, v := range d.Some[:min(len(d.Some), few)] {
		values, err := s.Manager.Variables(ctx, v.Value)
		if err == nil {
			d.Server, d.Variables = v.Name, values
			return
		}
	}
}

func patchCommands(d configEditData) []page.Command {
	if d.New {
		return []page.Command{{What: "Add a patch", CLI: "patch add " + d.cli() + " NAME @FILE --dry-run", API: "POST " + d.api("/patches") + ` {"patch": {"name": "NAME", "text": "…"}}`}}
	}
	name := d.Patch.Name
	return []page.Command{
		{What: "Show what a change would do", CLI: "patch update " + d.cli() + " " + name + " @FILE --dry-run", API: `POST /api/v1/plan {"layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
		{What: "Change it", CLI: "patch update " + d.cli() + " " + name + " @FILE", API: "PATCH " + d.api("/patches/"+name) + ` {"text": "…", "why": "…"}`},
		{What: "Show what Talos would refuse", CLI: "", API: `POST /api/v1/lint {"text": "…", "talosVersion": "` + d.Versions[0] + `"}`},
	}
}

// ShowSecrets shows the editor with the secrets of the patch, which is noted in the events first.
func (s *Site) ShowSecrets(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	ref := layerRef(r)
	c, err := s.Manager.PreviewEdit(ctx, ref, r.PostFormValue("of") == "draft", func(*fleet.Contents) error { return nil })
	if err != nil {
		return err
	}
	if _, err := s.Manager.RedactOrAudit(ctx, access.Actor(ctx), ref, true, &c); err != nil {
		return err
	}
	return s.Answer(w, r, editAddress(configHead{Ref: ref}, r.PostFormValue("patch"), r.PostFormValue("of") == "draft"), page.SentForm{Form: r.PostForm, Secrets: true})
}

// EditAgain goes back from the plan to the editor, with what was typed.
func (s *Site) EditAgain(w http.ResponseWriter, r *http.Request) error {
	f := page.SentForm{Form: r.PostForm}
	v, err := s.pageOf(r.PostFormValue("do"))(f.On(r))
	if err != nil {
		return err
	}
	return s.Answer(w, r, v.Address, f)
}

// refusedLine is a line that a refusal names, or one around it.
type refusedLine struct {
	Number int
	Text   string
	Here   bool
}

// line is the one that the page's notice names of what was typed, or that a refusal elsewhere led to; 0 for none.
func (d configEditData) line(ctx context.Context) int {
	if !page.Refused(ctx, "patch") {
		return d.Line
	}
	n, _ := page.NoticeFrom(ctx)
	edited := d.edited(ctx)
	for _, p := range n.Places {
		if edited.Has(p) {
			return p.Line
		}
	}
	return 0
}

// edited is the patch that the page is the editor of, as errors name it.
func (d configEditData) edited(ctx context.Context) page.EditedPatch {
	return d.patchOf(page.Typed(ctx, "patch", "name", d.Patch.Name))
}

// linesAround are some lines of a text; none if it has no such line.
func linesAround(text string, at int) []refusedLine {
	const around = 2
	if at == 0 {
		return nil
	}
	lines := strings.Split(plainText(text), "\n")
	var out []refusedLine
	for i := max(1, at-around); i <= min(len(lines), at+around); i++ {
		out = append(out, refusedLine{Number: i, Text: lines[i-1], Here: i == at})
	}
	return out
}

// plainText is a text as it was before a form sent it.
func plainText(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

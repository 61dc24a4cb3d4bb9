package configs

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// configChange is a change to a layer, as posted by a form. Every change goes to /plan first, which shows its effect on servers
// and posts the same form to /save.
type configChange struct {
	ref      patches.LayerRef
	action   string // patch, add, move, switch, remove, variable, unset, settings, publish or revert
	patch    string // name of the affected patch
	draft    bool   // the change applies to the draft
	form     url.Values
	redacted fleet.Contents // the redacted contents that the page showed
}

func (s *Site) parseChange(r *http.Request) (configChange, error) {
	c := configChange{ref: requestedLayer(r), action: r.PostFormValue("do"), patch: r.PostFormValue("patch"), draft: r.PostFormValue("of") == "draft", form: r.PostForm}
	var err error
	if c.redacted, err = s.Manager.PreviewEdit(r.Context(), c.ref, c.draft, func(*fleet.Contents) error { return nil }); err != nil {
		return c, err
	}
	_, err = s.Manager.RedactContents(r.Context(), &c.redacted)
	return c, err
}

func (c configChange) formValue(name string) string { return strings.TrimSpace(c.form.Get(name)) }

// formText returns a multi-line field with normalized line endings.
func (c configChange) formText(name string) string { return normalizeNewlines(c.form.Get(name)) }

// title returns a short description of the change.
func (c configChange) title() string {
	switch c.action {
	case "add":
		return "Add patch " + c.formValue("name")
	case "move":
		return "Move patch " + c.patch
	case "switch":
		return switchVerb(c.formValue("value") == "off") + " patch " + c.patch
	case "remove":
		return "Remove patch " + c.patch
	case "variable":
		return "Set variable " + c.formValue("name")
	case "unset":
		return "Remove variable " + c.formValue("name")
	case "settings":
		return "Change the settings"
	case "publish":
		return "Publish the draft"
	case "revert":
		return "Revert to revision " + shortRevision(c.formValue("revision"))
	}
	return "Change patch " + c.patch
}

// toEdit converts the change to an edit. It fails for publish and revert, which replace the whole layer.
func (c configChange) toEdit() (patches.Edit, error) {
	switch c.action {
	case "add":
		p := fleet.Patch{}
		c.fillPatch(&p)
		return patches.AddPatchEdit(p, -1), nil
	case "patch":
		return patches.UpdatePatchEdit(c.ref, c.patch, c.fillPatch), nil
	case "move":
		position, err := strconv.Atoi(c.formValue("value"))
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "patch %s: %q is not a position", c.patch, c.formValue("value"))
		}
		return patches.MovePatchEdit(c.ref, c.patch, position), nil
	case "switch":
		return patches.UpdatePatchEdit(c.ref, c.patch, func(p *fleet.Patch) { p.Off = c.formValue("value") == "off" }), nil
	case "remove":
		return patches.RemovePatchEdit(c.ref, c.patch), nil
	case "variable":
		return c.variableEdit(), nil
	case "unset":
		return patches.UnsetVariableEdit(c.ref, c.formValue("name")), nil
	case "settings":
		settings, err := field.ReadForm[client.ConfigContents](c.form)
		return func(to *fleet.Contents) error {
			field.Copy(to, settings)
			return nil
		}, err
	}

	return nil, fleet.Errorf(fleet.Invalid, "unknown layer action %q", c.action)
}

// fillPatch copies the editor's fields into p. An unchanged text is not copied, so that p keeps its secrets.
func (c configChange) fillPatch(p *fleet.Patch) {
	p.Name, p.Role, p.Architecture = c.formValue("name"), fleet.Role(c.formValue("role")), fleet.Architecture(c.formValue("architecture"))
	p.Provider, p.Off = fleet.Provider(c.formValue("provider")), c.formValue("off") == "true"
	text := c.formText("text")
	if i := c.redacted.PatchIndex(c.patch); c.action == "patch" && i >= 0 && c.redacted.Patches[i].Text == text {
		return
	}
	p.Text = text
}

// variableEdit returns the edit that sets a variable. An unchanged value is not written, so that the variable keeps its secret.
func (c configChange) variableEdit() patches.Edit {
	name, value := c.formValue("name"), c.formText("value")
	if old, ok := c.redacted.Variables[name]; ok && old == value {
		return func(*fleet.Contents) error { return nil }
	}
	return patches.SetVariableEdit(name, value)
}

// contentsAfter returns the layer's contents with the change applied.
func (s *Site) contentsAfter(ctx context.Context, c configChange) (fleet.Contents, error) {
	switch c.action {
	case "publish":
		contents, _, err := s.Manager.Revision(ctx, c.ref, patches.RevisionDraft)
		return contents, err
	case "revert":
		contents, _, err := s.Manager.Revision(ctx, c.ref, c.formValue("revision"))
		return contents, err
	}
	edit, err := c.toEdit()
	if err != nil {
		return fleet.Contents{}, err
	}
	if c.saveOptions().Modernise {
		edit = s.Manager.WithModernise(ctx, c.ref, edit)
	}
	return s.Manager.PreviewEdit(ctx, c.ref, c.draft, edit)
}

func (c configChange) saveOptions() patches.SaveOptions {
	return patches.SaveOptions{Reason: c.formValue("why"), Base: c.formValue("base"), Modernise: c.formValue(patches.OptionModernise) == "true", NextInstall: c.formValue(patches.OptionNextInstall) == "true"}
}

// saveChange saves the change, either live or as a draft.
func (s *Site) saveChange(ctx context.Context, c configChange, draft bool) error {
	actor, opts := access.Actor(ctx), c.saveOptions()
	opts.Draft = draft
	var err error
	switch c.action {
	case "publish":
		_, err = s.Manager.Publish(ctx, actor, c.ref, opts)
		return err
	case "revert":
		_, err = s.Manager.Revert(ctx, actor, c.ref, c.formValue("revision"), opts)
		return err
	}
	edit, err := c.toEdit()
	if err != nil {
		return err
	}
	_, err = s.Manager.EditLayer(ctx, actor, c.ref, opts, edit)
	return err
}

// formPageLoader returns the loader of the page that holds an action's form. That page is shown again if the change is rejected.
func (s *Site) formPageLoader(action string) page.Loader {
	switch action {
	case "add", "patch":
		return s.LoadEditorPage
	case "variable", "unset":
		return s.LoadVariablesPage
	case "settings":
		return s.LoadSettingsPage
	case "revert":
		return s.LoadHistoryPage
	}
	return s.LoadPatchesPage
}

// baseRevision returns the revision that a change is based on. A restored form keeps its original base, unless it was rejected
// for a conflict: then the user has been warned and continues from current.
func baseRevision(ctx context.Context, current string) string {
	if f := page.SentFormFrom(ctx); f.Status != http.StatusConflict && f.Form.Get("base") != "" {
		return f.Form.Get("base")
	}
	return current
}

// editorPath returns the path of the tab where an action is typed, or "" for one-click actions.
func editorPath(action string) string {
	switch action {
	case "add", "patch":
		return "/edit"
	case "variable":
		return "/variables"
	case "settings":
		return "/settings"
	}
	return ""
}

// SaveConfig saves a change. A change to the draft is saved to the draft.
func (s *Site) SaveConfig(w http.ResponseWriter, r *http.Request) error {
	return s.handleSave(w, r, r.PostFormValue("of") == "draft" && r.PostFormValue("do") != "publish")
}

// SaveDraft saves a change as a draft, leaving the live contents unchanged.
func (s *Site) SaveDraft(w http.ResponseWriter, r *http.Request) error {
	return s.handleSave(w, r, true)
}

func (s *Site) handleSave(w http.ResponseWriter, r *http.Request, draft bool) error {
	c, err := s.parseChange(r)
	if err != nil {
		return err
	}
	if err := s.saveChange(r.Context(), c, draft); err != nil {
		return s.RejectForm(w, r, s.formPageLoader(c.action), err)
	}
	if path := editorPath(c.action); path != "" {
		page.SetUnsavedCookie(w, page.LayerURL(c.ref, path, nil), "")
	}
	to := page.LayerURL(c.ref, "", nil)
	if c.action == "variable" || c.action == "unset" {
		to = page.LayerURL(c.ref, "/variables", nil)
	}
	message := "Saved: " + c.title()
	if draft {
		message = "Saved as a draft, which has no effect until you publish it: " + c.title()
	}
	return s.RedirectDone(w, r, to, message)
}

func (s *Site) DiscardDraft(w http.ResponseWriter, r *http.Request) error {
	ref := requestedLayer(r)
	opts := patches.SaveOptions{Reason: strings.TrimSpace(r.PostFormValue("why")), Base: r.PostFormValue("base")}
	if _, err := s.Manager.Discard(r.Context(), access.Actor(r.Context()), ref, opts); err != nil {
		return s.RejectForm(w, r, s.LoadPatchesPage, err)
	}
	return s.RedirectDone(w, r, page.LayerURL(ref, "", nil), "Deleted the draft. It remains in the history")
}

// RebaseDraft bases the draft on the current revision, after the user has reviewed the changes made since.
func (s *Site) RebaseDraft(w http.ResponseWriter, r *http.Request) error {
	ctx, ref := r.Context(), requestedLayer(r)
	l, _, err := s.Manager.Layer(ctx, ref)
	if err != nil {
		return err
	}
	if l.Draft != r.PostFormValue("base") {
		return s.RejectForm(w, r, s.LoadPatchesPage, fleet.Errorf(fleet.Conflict, "another user has changed the draft").WithHint("review it again"))
	}
	opts := patches.SaveOptions{Draft: true, Base: l.Revision, Reason: "rebased on the published revision"}
	if _, err := s.Manager.EditLayer(ctx, access.Actor(ctx), ref, opts, func(*fleet.Contents) error { return nil }); err != nil {
		return s.RejectForm(w, r, s.LoadPatchesPage, err)
	}
	return s.RedirectDone(w, r, page.LayerURL(ref, "", nil), "The draft is up to date. You can publish it")
}

// hiddenFields returns the change's fields for resubmission in another form, without those named in except.
func (c configChange) hiddenFields(except ...string) []page.Option {
	var all []page.Option
	for name, values := range c.form {
		if !slices.Contains(except, name) && len(values) > 0 {
			all = append(all, page.Option{Value: name, Name: values[0]})
		}
	}
	slices.SortFunc(all, func(a, b page.Option) int { return strings.Compare(a.Value, b.Value) })
	return all
}

package configs

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// configPlanData is what a change does to servers, before it is saved.
type configPlanData struct {
	configHead
	Change  configChange
	Plan    patches.Plan
	Preview *patches.Preview // for the server that was chosen
	Server  string
	Patches []patchSides  // that change, before and after
	Running *patches.Plan // compared with what the nodes run; nil: they were not asked
	Tryable bool          // a node may run it before it is saved: it is the text of one patch
}

// PlanConfig leads to the plan of a change.
func (s *Site) PlanConfig(w http.ResponseWriter, r *http.Request) error {
	f, ref := page.SentForm{Form: r.PostForm}, layerRef(r)
	id, err := s.Keep(r.Context(), f)
	if err != nil {
		return err
	}
	if path := writtenOn(r.PostFormValue("do")); path != "" {
		page.KeepUnsaved(w, page.LayerPage(ref, path, nil), id)
	}
	http.Redirect(w, r, page.WithSent(page.LayerPage(ref, "/plan", nil), id), http.StatusSeeOther)
	return nil
}

// ConfigPlan shows what a change does to the config of every server that uses the layer. One that would break a server
// is refused, with the line that does.
func (s *Site) ConfigPlan(r *http.Request) (page.View, error) {
	ctx := r.Context()
	if !page.AsksOnly(r) {
		return page.View{}, page.LeadTo{To: page.LayerPage(layerRef(r), "", nil), Said: "This plan is gone: the change is saved, or the plan is older than a day."}
	}
	c, err := s.changeFrom(r)
	if err != nil {
		return page.View{}, err
	}

	contents, err := s.contentsAfter(ctx, c)
	if err == nil {
		err = s.Manager.CheckSave(ctx, c.ref, contents, c.how())
	}
	if err != nil {
		return page.View{}, page.RefusedForm{Load: s.pageOf(c.do), Why: err}
	}

	d := configPlanData{Change: c}
	if d.Patches, err = s.patchesBeside(ctx, c, contents); err != nil {
		return page.View{}, err
	}
	if d.configHead, err = s.layer(ctx, c.ref, "/plan"); err != nil {
		return page.View{}, err
	}

	if c.do == "add" || c.do == "patch" {
		name := c.value("name")
		alone, err := s.Manager.PreviewEdit(ctx, c.ref, false, patches.PutPatchEdit(name, contents.PatchText(name)))
		d.Tryable = err == nil && !c.draft && reflect.DeepEqual(alone, contents)
	}

	change := patches.Change{Layers: []patches.LayerChange{{LayerRef: c.ref, Contents: contents}}, NextInstall: c.how().NextInstall}
	if d.Plan, err = s.Manager.Plan(ctx, change, patches.PlanOptions{}); err != nil {
		return page.View{}, err
	}
	if id := r.PostFormValue("server"); id != "" {
		p, err := s.Manager.Preview(ctx, change, id)
		if err != nil {
			return page.View{}, err
		}
		d.Server, d.Preview = id, &p
	}

	if r.PostFormValue("running") == "true" {
		p, err := s.Manager.Plan(ctx, change, patches.PlanOptions{Running: s.runningUntil(time.Now().Add(askingTakes))})
		if err != nil {
			return page.View{}, err
		}
		d.Running = &p
	}
	return d.view(
		c.title(), configPlanPage(d),
		page.Command{What: "Plan it", CLI: "", API: `POST /api/v1/plan {"layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
		page.Command{What: "Compare it with what the nodes run", CLI: "plan --running", API: `POST /api/v1/plan {"running": true, "layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
	), nil
}

// TryConfig has a node run its config with a patch that is not saved yet.
func (s *Site) TryConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.changeFrom(r)
	if err != nil {
		return err
	}
	contents, err := s.contentsAfter(ctx, c)
	if err != nil {
		return s.Again(w, r, s.pageOf(c.do), err)
	}
	h, err := s.layer(ctx, c.ref, "")
	if err != nil {
		return err
	}
	v, err := s.Store.Server(ctx, r.PostFormValue("server"))
	if err != nil {
		return s.Again(w, r, s.pageOf(c.do), err)
	}

	name := c.value("name")
	if err := s.TryPatch(r, v.ID, h.cli(), name, contents.PatchText(name)); err != nil {
		return s.Again(w, r, s.pageOf(c.do), err)
	}
	return s.Begun(w, r, "/servers/"+v.ID, v.Name+" tries patch "+name)
}

// patchesBeside are the patches that change, as they are and as they would be, without secrets.
func (s *Site) patchesBeside(ctx context.Context, c configChange, contents fleet.Contents) ([]patchSides, error) {
	before, after := c.shown, contents.Clone()
	if c.do == "publish" || c.do == "revert" {
		l, _, err := s.Manager.Layer(ctx, c.ref)
		if err != nil {
			return nil, err
		}
		before = l.Contents
	}
	if _, err := s.Manager.Redact(ctx, &before, &after); err != nil {
		return nil, err
	}
	return changedPatches(before, after, c.patch, c.value("name")), nil
}

// askingTakes is how long a page may take to ask nodes what they run. Of thousands that do not answer, some are not asked.
const askingTakes = 30 * time.Second

// runningUntil asks nodes what they run, as long as there is time.
func (s *Site) runningUntil(end time.Time) patches.RunningConfigFunc {
	return func(ctx context.Context, v fleet.Server) ([]byte, error) {
		if time.Now().After(end) {
			return nil, fleet.Errorf(fleet.Unavailable, "after %s there was no time left to ask it", page.Span(askingTakes)).WithHint("talos-manager plan SERVER --running asks fewer of them")
		}
		return s.Operations.RunningConfig(ctx, v)
	}
}

// nodes counts the servers of the plan that run as nodes, and can be asked.
func (d configPlanData) nodes() (n int) {
	count := func(all []patches.PlanServer) {
		for _, v := range all {
			if v.IsNode {
				n++
			}
		}
	}
	count(d.Plan.Unchanged)
	for _, g := range d.Plan.Groups {
		count(g.Servers)
	}
	return n
}

// answered says how many nodes told what they run.
func (d configPlanData) answered() string {
	silent := 0
	for _, g := range d.Running.Unreachable {
		silent += len(g.Servers)
	}
	if silent == 0 {
		return page.Count(d.nodes(), "node") + " answered."
	}
	return strconv.Itoa(d.nodes()-silent) + " of " + page.Count(d.nodes(), "node") + " answered. The others are compared with their last saved config."
}

// changing counts the servers whose configs change.
func (d configPlanData) changing() (n int) {
	for _, g := range d.Plan.Groups {
		n += len(g.Servers)
	}
	return n
}

// rebooting counts the nodes that reboot when the change is applied to them.
func (d configPlanData) rebooting() int { return d.Plan.RebootCount() }

// shown is the plan as the page shows it: what could not be made before is not for this change to answer.
func (d configPlanData) shown() patches.Plan {
	p := d.Plan
	p.Broken = nil
	return p
}

// sentence says how much the change does.
func (d configPlanData) sentence() string {
	switch n := d.changing(); {
	case d.Users == 0:
		return "No server uses it yet. Talos accepts it on example servers."
	case n == 0:
		return "The machine config of no server changes."
	case d.rebooting() > 0:
		return "The machine configs of " + page.Count(n, "server") + " change; " + page.Count(d.rebooting(), "node") + " will reboot when you apply it."
	default:
		return "The machine configs of " + page.Count(n, "server") + " change; no node will reboot when you apply it."
	}
}

// verb is what the button says.
func (d configPlanData) verb() string {
	switch {
	case d.Change.do == "publish":
		return "Publish the draft for " + page.Count(d.changing(), "server")
	case d.Change.draft:
		return "Save the draft"
	case d.changing() == 0:
		return "Save"
	}
	return "Save for " + page.Count(d.changing(), "server")
}

// tried names the server of the preview.
func (d configPlanData) tried() string {
	if d.Preview == nil {
		return ""
	}
	return cmp.Or(d.Preview.Server.Name, d.Server)
}

// layerPatch is the patch of this layer that set a line, "" for all else.
func (h configHead) layerPatch(by string) string {
	name, of := strings.CutPrefix(by, h.what()+`, patch "`)
	if !of {
		return ""
	}
	name = strings.TrimSuffix(name, `"`)
	if h.Layer.PatchIndex(name) < 0 {
		return ""
	}
	return name
}

// lines are those of a preview; the layer's own are marked.
func (h configHead) lines(p *patches.Preview) []records.ConfigLine {
	var out []records.ConfigLine
	for i, text := range strings.Split(strings.TrimSuffix(p.YAML, "\n"), "\n") {
		by := ""
		if i < len(p.LineOrigins) {
			by = p.LineOrigins[i]
		}
		l := records.ConfigLine{Number: i + 1, Text: text, By: cmp.Or(by, "Talos"), Own: strings.HasPrefix(by, h.what()+", patch ")}
		if patch := h.layerPatch(by); patch != "" {
			l.Href = editAddress(h, patch, false)
		}
		out = append(out, l)
	}
	return out
}

// unused are patches of this layer that change nothing on a server.
func (h configHead) unused(p *patches.Preview) []string {
	var out []string
	for _, by := range p.NoOpPatches {
		if name, of := strings.CutPrefix(by, h.what()+`, patch "`); of {
			out = append(out, strings.TrimSuffix(name, `"`))
		}
	}
	return out
}

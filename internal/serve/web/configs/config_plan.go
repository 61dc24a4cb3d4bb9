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
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// configPlanData is the effect of an unsaved change on servers.
type configPlanData struct {
	layerInfo
	Change      configChange
	Plan        patches.Plan
	Preview     *patches.Preview // for the selected server
	Server      string
	Patches     []patchComparison // the changed patches, before and after
	RunningPlan *patches.Plan     // against the nodes' running configs; nil if not queried
	CanTry      bool              // only one patch's text changes, so a node can try it unsaved
}

// SubmitChange stores a posted change and redirects to its plan.
func (s *Site) SubmitChange(w http.ResponseWriter, r *http.Request) error {
	f, ref := page.SentForm{Form: r.PostForm}, requestedLayer(r)
	id, err := s.SaveForm(r.Context(), f)
	if err != nil {
		return err
	}
	if path := editorPath(r.PostFormValue("do")); path != "" {
		page.SetUnsavedCookie(w, page.LayerURL(ref, path, nil), id)
	}
	http.Redirect(w, r, page.URLWithFormID(page.LayerURL(ref, "/plan", nil), id), http.StatusSeeOther)
	return nil
}

// LoadPlanPage shows a change's effect on every server that uses the layer. A change that would break a server is rejected, with
// the offending line.
func (s *Site) LoadPlanPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	if !page.IsPreview(r) {
		return page.View{}, page.RedirectError{To: page.LayerURL(requestedLayer(r), "", nil), Message: "This plan has expired: the change was saved, or the plan is more than a day old."}
	}
	c, err := s.parseChange(r)
	if err != nil {
		return page.View{}, err
	}

	contents, err := s.contentsAfter(ctx, c)
	if err == nil {
		err = s.Manager.CheckSave(ctx, c.ref, contents, c.saveOptions())
	}
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.formPageLoader(c.action), Err: err}
	}

	d := configPlanData{Change: c}
	if d.Patches, err = s.comparePatches(ctx, c, contents); err != nil {
		return page.View{}, err
	}
	if d.layerInfo, err = s.loadLayer(ctx, c.ref, "/plan"); err != nil {
		return page.View{}, err
	}

	if c.action == "add" || c.action == "patch" {
		name := c.formValue("name")
		withPatchOnly, err := s.Manager.PreviewEdit(ctx, c.ref, false, patches.PutPatchEdit(name, contents.PatchText(name)))
		d.CanTry = err == nil && !c.draft && reflect.DeepEqual(withPatchOnly, contents)
	}

	change := patches.Change{Layers: []patches.LayerChange{{LayerRef: c.ref, Contents: contents}}, NextInstall: c.saveOptions().NextInstall}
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
		p, err := s.Manager.Plan(ctx, change, patches.PlanOptions{Running: s.runningConfigFetcher()})
		if err != nil {
			return page.View{}, err
		}
		d.RunningPlan = &p
	}
	return d.newView(
		c.title(), configPlanPage(d),
		page.Command{Label: "Plan it", CLI: "", API: `POST /api/v1/plan {"layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
		page.Command{Label: "Compare with the running configs", CLI: "plan --running", API: `POST /api/v1/plan {"running": true, "layers": [{"scope": "` + string(d.Ref.Scope) + `", "owner": "` + d.Ref.Owner + `", "patches": []}]}`},
	), nil
}

// TryPatchOnNode temporarily applies an unsaved patch to a node.
func (s *Site) TryPatchOnNode(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.parseChange(r)
	if err != nil {
		return err
	}
	contents, err := s.contentsAfter(ctx, c)
	if err != nil {
		return s.RejectForm(w, r, s.formPageLoader(c.action), err)
	}
	h, err := s.loadLayer(ctx, c.ref, "")
	if err != nil {
		return err
	}
	v, err := s.Store.Server(ctx, r.PostFormValue("server"))
	if err != nil {
		return s.RejectForm(w, r, s.formPageLoader(c.action), err)
	}

	name := c.formValue("name")
	if err := s.TryPatch(r, v.ID, h.cliRef(), name, contents.PatchText(name)); err != nil {
		return s.RejectForm(w, r, s.formPageLoader(c.action), err)
	}
	http.Redirect(w, r, "/servers/"+v.ID, http.StatusSeeOther) // it shows the trial while it lasts, with Keep and Revert
	return nil
}

// comparePatches returns the changed patches before and after the change, redacted.
func (s *Site) comparePatches(ctx context.Context, c configChange, contents fleet.Contents) ([]patchComparison, error) {
	before, after := c.redacted, contents.Clone()
	if c.action == "publish" || c.action == "revert" {
		l, _, err := s.Manager.Layer(ctx, c.ref)
		if err != nil {
			return nil, err
		}
		before = l.Contents
	}
	if _, err := s.Manager.RedactContents(ctx, &before, &after); err != nil {
		return nil, err
	}
	return diffPatches(before, after, c.patch, c.formValue("name")), nil
}

// runningConfigTimeout limits the total time for fetching running configs. If many nodes are unreachable, the rest are skipped.
const runningConfigTimeout = probe.Limit(30 * time.Second)

// runningConfigFetcher returns a function that fetches a node's running config and fails after runningConfigTimeout.
func (s *Site) runningConfigFetcher() patches.RunningConfigFunc {
	timeout := s.Operations.Prober.Timeout(runningConfigTimeout)
	deadline := time.Now().Add(timeout)
	return func(ctx context.Context, v fleet.Server) ([]byte, error) {
		if time.Now().After(deadline) {
			return nil, fleet.Errorf(fleet.Unavailable, "timed out after %s, before this node was queried", page.FormatDuration(timeout)).
				WithHint("query fewer nodes: talos-manager plan SERVER --running")
		}
		return s.Operations.RunningConfig(ctx, v)
	}
}

// nodeCount counts the plan's servers that run as nodes and so can be queried.
func (d configPlanData) nodeCount() (n int) {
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

// describeNodeResponses describes how many nodes returned their running config.
func (d configPlanData) describeNodeResponses() string {
	unreachable := 0
	for _, g := range d.RunningPlan.Unreachable {
		unreachable += len(g.Servers)
	}
	if unreachable == 0 {
		return fleet.FormatCount(d.nodeCount(), "node") + " responded."
	}
	return strconv.Itoa(d.nodeCount()-unreachable) + " of " + fleet.FormatCount(d.nodeCount(), "node") + " responded. The rest are compared with their last saved config."
}

// changedCount counts the servers whose configs change.
func (d configPlanData) changedCount() (n int) {
	for _, g := range d.Plan.Groups {
		n += len(g.Servers)
	}
	return n
}

// planWithoutBroken omits the configs that were already broken, because this change did not cause that.
func (d configPlanData) planWithoutBroken() patches.Plan {
	p := d.Plan
	p.Broken = nil
	return p
}

// summary describes the change's effect in one sentence.
func (d configPlanData) summary() string {
	switch n := d.changedCount(); {
	case d.ServerCount == 0:
		return "No server uses it yet. It is valid for sample servers."
	case n == 0:
		return "No machine config changes."
	case d.Plan.RebootCount() > 0:
		return "This changes the machine config of " + fleet.FormatCount(n, "server") + "; " + fleet.FormatCount(d.Plan.RebootCount(), "node") + " will reboot when you apply it."
	default:
		return "This changes the machine config of " + fleet.FormatCount(n, "server") + "; no node will reboot when you apply it."
	}
}

func (d configPlanData) submitLabel() string {
	switch {
	case d.Change.action == "publish":
		return "Publish the draft for " + fleet.FormatCount(d.changedCount(), "server")
	case d.Change.draft:
		return "Save draft"
	case d.changedCount() == 0:
		return "Save"
	}
	return "Save for " + fleet.FormatCount(d.changedCount(), "server")
}

func (d configPlanData) previewServerName() string {
	if d.Preview == nil {
		return ""
	}
	return cmp.Or(d.Preview.Server.Name, d.Server)
}

// ownPatchName returns the name of the patch that source refers to, or "" if it is not in this layer.
func (h layerInfo) ownPatchName(source string) string {
	name, ok := strings.CutPrefix(source, h.label()+`, patch "`)
	if !ok {
		return ""
	}
	name = strings.TrimSuffix(name, `"`)
	if h.Layer.PatchIndex(name) < 0 {
		return ""
	}
	return name
}

// previewLines returns the lines of a preview, with this layer's lines highlighted.
func (h layerInfo) previewLines(p *patches.Preview) []records.ConfigLine {
	var out []records.ConfigLine
	for i, text := range strings.Split(strings.TrimSuffix(p.YAML, "\n"), "\n") {
		origin := ""
		if i < len(p.LineOrigins) {
			origin = p.LineOrigins[i]
		}
		l := records.ConfigLine{Number: i + 1, Text: text, Source: cmp.Or(origin, "Talos"), Highlighted: strings.HasPrefix(origin, h.label()+", patch ")}
		if patch := h.ownPatchName(origin); patch != "" {
			l.Href = editorURL(h, patch, false)
		}
		out = append(out, l)
	}
	return out
}

// ineffectivePatches returns the layer's patches that change nothing on the previewed server.
func (h layerInfo) ineffectivePatches(p *patches.Preview) []string {
	var out []string
	for _, origin := range p.NoOpPatches {
		if name, ok := strings.CutPrefix(origin, h.label()+`, patch "`); ok {
			out = append(out, strings.TrimSuffix(name, `"`))
		}
	}
	return out
}

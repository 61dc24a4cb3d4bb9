package configs

import (
	"cmp"
	"net/http"
	"net/url"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// configHistoryData lists a layer's saves, newest first.
type configHistoryData struct {
	layerInfo
	Saves []savedRevision
}

// savedRevision is one save of a layer and its predecessor.
type savedRevision struct {
	store.LayerRevision
	Before  string // the previously live revision; "" for the first
	Current bool
	Draft   bool // this is the current draft
}

func (s *Site) LoadHistoryPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), "/history")
	if err != nil {
		return page.View{}, err
	}

	all, err := s.Manager.Revisions(ctx, h.Ref)
	if err != nil {
		return page.View{}, err
	}
	d := configHistoryData{layerInfo: h, Saves: pairWithPredecessors(h.Layer, all)}
	layer := h.cliRef()
	v := h.newView(
		"", configHistoryPage(d),
		page.Command{Label: "List the revisions", CLI: "layer revisions " + layer, API: "GET " + h.apiPath("/revisions")},
		page.Command{Label: "Compare two revisions", CLI: "layer diff " + layer + " FROM TO", API: "GET " + h.apiPath("/diff")},
		page.Command{Label: "Revert to a revision", CLI: "layer revert " + layer + " REVISION --reason '…'", API: "POST " + h.apiPath("/revert") + ` {"revision": "…", "why": "…"}`},
	)
	v.Sheet = func() (page.Sheet, error) {
		out := page.Sheet{Name: "revisions", Columns: []string{"saved", "what", "by", "reason", "revision"}}
		for _, save := range d.Saves {
			out.Rows = append(out.Rows, []string{save.At.UTC().Format(time.RFC3339), save.Verb, save.Actor, save.Reason, save.Revision})
		}
		return out, nil
	}

	return v.WithLiveParts(h.headerPart(), page.NewPart("config-saves", d, historyTable)), nil
}

// pairWithPredecessors pairs each save with the revision that was live before it. all is sorted newest first.
func pairWithPredecessors(l fleet.Layer, all []store.LayerRevision) []savedRevision {
	out := make([]savedRevision, len(all))
	effective, seen := "", false
	for i := len(all) - 1; i >= 0; i-- {
		out[i] = savedRevision{LayerRevision: all[i], Before: effective, Draft: all[i].Verb == store.VerbDraft && all[i].Revision == l.Draft}
		if all[i].Verb != store.VerbDraft && all[i].Verb != store.VerbDiscard {
			effective = all[i].Revision
		}
	}
	for i := range out {
		if !seen && out[i].Revision == l.Revision && out[i].Verb != store.VerbDraft && out[i].Verb != store.VerbDiscard {
			out[i].Current, seen = true, true
		}
	}
	return out
}

func saveVerbLabel(verb string) string {
	switch verb {
	case store.VerbDraft:
		return "Saved as draft"
	case store.VerbPublish:
		return "Draft published"
	case store.VerbRevert:
		return "Reverted"
	case store.VerbDiscard:
		return "Draft deleted"
	}
	return "Saved"
}

// configDiffData is the diff between two revisions of a layer.
type configDiffData struct {
	layerInfo
	From, To string // as given in the request
	Diff     client.LayerDiff
}

// LoadDiffPage loads the diff between two revisions of a layer.
func (s *Site) LoadDiffPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.loadLayer(ctx, requestedLayer(r), "/diff")
	if err != nil {
		return page.View{}, err
	}
	d := configDiffData{layerInfo: h, From: cmp.Or(r.FormValue("from"), patches.RevisionCurrent), To: cmp.Or(r.FormValue("to"), patches.RevisionCurrent)}
	if d.Diff, err = s.Manager.DiffRevisions(ctx, h.Ref, d.From, d.To); err != nil {
		return page.View{}, err
	}
	v := h.newView(
		revisionLabel(d.From)+" and "+revisionLabel(d.To), configDiffPage(d),
		page.Command{Label: "Compare them", CLI: "layer diff " + h.cliRef() + " " + shortRevision(d.From) + " " + shortRevision(d.To), API: "GET " + layerDiffAPIPath(h, d.From, d.To)},
	)
	v.Address = page.LayerURL(h.Ref, "/diff", url.Values{"from": {d.From}, "to": {d.To}})
	return v, nil
}

func layerDiffAPIPath(h layerInfo, from, to string) string {
	q := url.Values{"from": {from}, "to": {to}}
	if h.Ref.Scope == fleet.ScopeRole {
		q.Set("role", string(h.Ref.Role))
	}
	return "/api/v1/layers/" + string(h.Ref.Scope) + "/" + h.Ref.Owner + "/diff?" + q.Encode()
}

func revisionLabel(revision string) string {
	switch revision {
	case patches.RevisionCurrent:
		return "the published revision"
	case patches.RevisionDraft:
		return "the draft"
	}
	return shortRevision(revision)
}

func patchDiffTitle(p client.PatchDiff) string {
	switch diff.Op(p.Op) {
	case diff.Added:
		return "Patch " + p.Name + " added at " + p.To
	case diff.Removed:
		return "Patch " + p.Name + " removed, was at " + p.From
	case diff.Moved:
		return "Patch " + p.Name + " moved from " + p.From + " to " + p.To
	}
	if p.From != p.To {
		return "Patch " + p.Name + " changed from " + p.From + " to " + p.To
	}
	return "Patch " + p.Name + " changed"
}

// patchDiffLines returns a patch's diff, with long unchanged runs collapsed.
func patchDiffLines(p client.PatchDiff) []records.DiffLine {
	const contextLines = 3
	var out []records.DiffLine
	isNearChange := func(i int) bool {
		for j := max(0, i-contextLines); j <= min(len(p.Lines)-1, i+contextLines); j++ {
			if p.Lines[j].Op != "" {
				return true
			}
		}
		return false
	}
	omitted := 0
	flushOmitted := func() {
		if omitted > 0 {
			out = append(out, records.DiffLine{Class: "note", Text: "… " + fleet.FormatCount(omitted, "line") + " unchanged"})
		}
		omitted = 0
	}
	for i, l := range p.Lines {
		if !isNearChange(i) {
			omitted++
			continue
		}
		flushOmitted()
		switch diff.Op(l.Op) {
		case diff.Added:
			out = append(out, records.DiffLine{Class: "added", Text: "+ " + l.Text})
		case diff.Removed:
			out = append(out, records.DiffLine{Class: "removed", Text: "- " + l.Text})
		default:
			out = append(out, records.DiffLine{Class: "", Text: "  " + l.Text})
		}
	}
	flushOmitted()

	return out
}

// configBlameData holds the author of each line of the live patches.
type configBlameData struct {
	layerInfo
	Patches []client.PatchBlame
}

func (s *Site) LoadBlamePage(r *http.Request) (page.View, error) {
	h, err := s.loadLayer(r.Context(), requestedLayer(r), "/blame")
	if err != nil {
		return page.View{}, err
	}
	d := configBlameData{layerInfo: h}
	if d.Patches, err = s.Manager.Blame(r.Context(), h.Ref); err != nil {
		return page.View{}, err
	}
	v := h.newView("", configBlamePage(d), page.Command{Label: "Show who wrote each line", CLI: "layer blame " + h.cliRef(), API: "GET " + h.apiPath("/blame")})
	return v.WithLiveParts(h.headerPart(), page.NewPart("config-blame", d, blameList)), nil
}

// startsBlameBlock reports whether line i comes from a different save than the line before.
func startsBlameBlock(lines []client.BlameLine, i int) bool {
	return i == 0 || lines[i-1].Revision != lines[i].Revision || !lines[i-1].At.Equal(lines[i].At)
}

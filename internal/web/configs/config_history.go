package configs

import (
	"cmp"
	"net/http"
	"net/url"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// configHistoryData is who saved what of a layer, newest first.
type configHistoryData struct {
	configHead
	Saves []savedRevision
}

// savedRevision is a save with the one before it that was in effect.
type savedRevision struct {
	store.LayerRevision
	Before  string // revision that was in effect before; "" for the first
	Current bool
	Draft   bool // it is the draft
}

// ConfigHistory is the page of a layer's revisions.
func (s *Site) ConfigHistory(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.layer(ctx, layerRef(r), "/history")
	if err != nil {
		return page.View{}, err
	}

	all, err := s.Manager.Revisions(ctx, h.Ref)
	if err != nil {
		return page.View{}, err
	}
	d := configHistoryData{configHead: h, Saves: revisionsOf(h.Layer, all)}
	layer := h.cli()
	v := h.view(
		"", configHistoryPage(d),
		page.Command{What: "List the revisions", CLI: "layer revisions " + layer, API: "GET " + h.api("/revisions")},
		page.Command{What: "Compare two", CLI: "layer diff " + layer + " FROM TO", API: "GET " + h.api("/diff")},
		page.Command{What: "Go back to one", CLI: "layer revert " + layer + " REVISION --why '…'", API: "POST " + h.api("/revert") + ` {"revision": "…", "why": "…"}`},
	)
	v.Sheet = func() (page.Sheet, error) {
		out := page.Sheet{Name: "revisions", Columns: []string{"saved", "what", "by", "reason", "revision"}}
		for _, save := range d.Saves {
			out.Rows = append(out.Rows, []string{save.At.UTC().Format(time.RFC3339), save.Verb, save.Actor, save.Reason, save.Revision})
		}
		return out, nil
	}

	return v.Live(page.PartOf("config-head", h, configHeading), page.PartOf("config-saves", d, configSaves)), nil
}

// revisionsOf finds for each save, newest first, what was in effect before it.
func revisionsOf(l fleet.Layer, all []store.LayerRevision) []savedRevision {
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

// saveWords says what a save was.
func saveWords(verb string) string {
	switch verb {
	case store.VerbDraft:
		return "Saved as a draft"
	case store.VerbPublish:
		return "Draft published"
	case store.VerbRevert:
		return "Went back"
	case store.VerbDiscard:
		return "Draft deleted"
	}
	return "Saved"
}

// configDiffData is what two revisions of a layer differ in.
type configDiffData struct {
	configHead
	From, To string // as they were asked for
	Diff     patches.LayerDiff
}

// ConfigDiff is the page of what two revisions differ in.
func (s *Site) ConfigDiff(r *http.Request) (page.View, error) {
	ctx := r.Context()
	h, err := s.layer(ctx, layerRef(r), "/diff")
	if err != nil {
		return page.View{}, err
	}
	d := configDiffData{configHead: h, From: cmp.Or(r.FormValue("from"), patches.RevisionCurrent), To: cmp.Or(r.FormValue("to"), patches.RevisionCurrent)}
	if d.Diff, err = s.Manager.DiffRevisions(ctx, h.Ref, d.From, d.To); err != nil {
		return page.View{}, err
	}
	v := h.view(
		revisionName(d.From)+" and "+revisionName(d.To), configDiffPage(d),
		page.Command{What: "Compare them", CLI: "layer diff " + h.cli() + " " + short(d.From) + " " + short(d.To), API: "GET " + layerDiffAPI(h, d.From, d.To)},
	)
	v.Address = page.LayerPage(h.Ref, "/diff", url.Values{"from": {d.From}, "to": {d.To}})
	return v, nil
}

func layerDiffAPI(h configHead, from, to string) string {
	q := url.Values{"from": {from}, "to": {to}}
	if h.Ref.Scope == fleet.ScopeRole {
		q.Set("role", string(h.Ref.Role))
	}
	return "/api/v1/layers/" + string(h.Ref.Scope) + "/" + h.Ref.Owner + "/diff?" + q.Encode()
}

// revisionName is a revision in words.
func revisionName(revision string) string {
	switch revision {
	case patches.RevisionCurrent:
		return "What is used now"
	case patches.RevisionDraft:
		return "the draft"
	}
	return short(revision)
}

// patchDiffTitle says what became of a patch.
func patchDiffTitle(p patches.PatchDiff) string {
	switch p.Op {
	case diff.Added:
		return "Patch " + p.Name + " added, at " + p.To
	case diff.Removed:
		return "Patch " + p.Name + " removed, was at " + p.From
	case diff.Moved:
		return "Patch " + p.Name + " moved, from " + p.From + " to " + p.To
	}
	if p.From != p.To {
		return "Patch " + p.Name + " changed, from " + p.From + " to " + p.To
	}
	return "Patch " + p.Name + " changed"
}

// patchDiffLines are the lines of both texts, of long stretches that are the same only the ends.
func patchDiffLines(p patches.PatchDiff) []records.DiffLine {
	const around = 3
	var out []records.DiffLine
	near := func(i int) bool {
		for j := max(0, i-around); j <= min(len(p.Lines)-1, i+around); j++ {
			if p.Lines[j].Op != "" {
				return true
			}
		}
		return false
	}
	left := 0
	skipped := func() {
		if left > 0 {
			out = append(out, records.DiffLine{Class: "note", Text: "… " + page.Count(left, "line") + " the same"})
		}
		left = 0
	}
	for i, l := range p.Lines {
		if !near(i) {
			left++
			continue
		}
		skipped()
		switch l.Op {
		case diff.Added:
			out = append(out, records.DiffLine{Class: "added", Text: "+ " + l.Text})
		case diff.Removed:
			out = append(out, records.DiffLine{Class: "removed", Text: "- " + l.Text})
		default:
			out = append(out, records.DiffLine{Class: "", Text: "  " + l.Text})
		}
	}
	skipped()

	return out
}

// configBlameData is who brought each line of the patches that are in effect.
type configBlameData struct {
	configHead
	Patches []patches.PatchBlame
}

// ConfigBlame is the page of who brought each line.
func (s *Site) ConfigBlame(r *http.Request) (page.View, error) {
	h, err := s.layer(r.Context(), layerRef(r), "/blame")
	if err != nil {
		return page.View{}, err
	}
	d := configBlameData{configHead: h}
	if d.Patches, err = s.Manager.Blame(r.Context(), h.Ref); err != nil {
		return page.View{}, err
	}
	v := h.view("", configBlamePage(d), page.Command{What: "Show who wrote each line", CLI: "layer blame " + h.cli(), API: "GET " + h.api("/blame")})
	return v.Live(page.PartOf("config-head", h, configHeading), page.PartOf("config-blame", d, configBlamed)), nil
}

// blameFirst says that a line begins a stretch that one save brought.
func blameFirst(lines []patches.BlameLine, i int) bool {
	return i == 0 || lines[i-1].Revision != lines[i].Revision || !lines[i-1].At.Equal(lines[i].At)
}

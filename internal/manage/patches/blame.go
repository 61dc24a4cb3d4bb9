package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Blame returns the author of each line of a layer's published patches. Lines keep their origin when a patch is renamed or moved
// within the layer.
func (ls *Layers) Blame(ctx context.Context, ref LayerRef) ([]client.PatchBlame, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	history, err := ls.Store.LayerHistory(ctx, layer.scope, layer.owner)
	if err != nil {
		return nil, err
	}

	var last fleet.Contents
	origins := map[string][]store.LayerRevision{} // the save of each line, by patch name
	for _, entry := range history {
		if entry.Verb == store.VerbDraft || entry.Verb == store.VerbDiscard {
			continue
		}
		origins, last = advanceBlame(last, origins, entry), entry.Contents
	}

	out := []client.PatchBlame{}
	redactor := snap.layerRedactor(layer, last)
	for _, p := range last.Patches {
		b := client.PatchBlame{Patch: p.Name, Lines: []client.BlameLine{}}
		for i, text := range redactLines(redactor, p.Text) {
			r := origins[p.Name][i]
			b.Lines = append(b.Lines, client.BlameLine{Text: text, Revision: r.Revision, Actor: r.Actor, At: r.At, Why: r.Reason})
		}
		out = append(out, b)
	}

	return out, nil
}

// advanceBlame returns the origin of each line after the next save.
func advanceBlame(old fleet.Contents, previous map[string][]store.LayerRevision, entry store.LayerHistoryEntry) map[string][]store.LayerRevision {
	next := map[string][]store.LayerRevision{}
	for _, p := range entry.Contents.Patches {
		lines := linediff.Split(p.Text)
		origins := make([]store.LayerRevision, len(lines))
		for i := range origins {
			origins[i] = entry.LayerRevision
		}
		if before := previousName(old, entry.Contents, p); before != "" {
			for _, s := range linediff.Common(linediff.Split(old.PatchText(before)), lines) {
				origins[s.New] = previous[before][s.Old]
			}
		}
		next[p.Name] = origins
	}
	return next
}

// previousName returns the name of p in old, or "" if p is new. A renamed patch is matched to the removed patch with the most
// lines in common, which must be at least half.
func previousName(old, current fleet.Contents, p fleet.Patch) (name string) {
	if old.PatchIndex(p.Name) >= 0 {
		return p.Name
	}
	lines := linediff.Split(p.Text)
	best := 0
	for _, o := range old.Patches {
		if current.PatchIndex(o.Name) >= 0 {
			continue
		}
		before := linediff.Split(o.Text)
		common := len(linediff.Common(before, lines))
		if common > best && 2*common >= max(len(before), len(lines)) {
			name, best = o.Name, common
		}
	}
	return name
}

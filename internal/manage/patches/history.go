package patches

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Symbolic revision names, accepted in place of a hash prefix.
const (
	RevisionCurrent = "current" // the published contents
	RevisionDraft   = "draft"
)

// Revisions returns the saves of a layer, newest first.
func (ls *Layers) Revisions(ctx context.Context, ref LayerRef) ([]store.LayerRevision, error) {
	_, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	return ls.Store.LayerRevisions(ctx, layer.scope, layer.owner)
}

func (ls *Layers) loadLayer(ctx context.Context, ref LayerRef) (*snapshot, resolvedLayer, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, resolvedLayer{}, err
	}
	layer, err := ls.resolveLayer(ctx, snap, ref)
	return snap, layer, err
}

// Revision returns the contents and full hash of a layer's revision. revision is a hash, a hash prefix, RevisionCurrent or
// RevisionDraft. The hash is "" for a layer that was never saved.
func (ls *Layers) Revision(ctx context.Context, ref LayerRef, revision string) (fleet.Contents, string, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return fleet.Contents{}, "", err
	}
	return ls.loadRevision(ctx, snap, layer, revision)
}

func (ls *Layers) loadRevision(ctx context.Context, snap *snapshot, layer resolvedLayer, revision string) (c fleet.Contents, hash string, err error) {
	l := snap.Layer(layer.scope, layer.owner)
	switch revision {
	case RevisionCurrent, "":
		return l.Clone(), l.Revision, nil
	case RevisionDraft:
		if l.Draft == "" {
			return c, "", noDraftError(layer)
		}
		hash = l.Draft
	default:
		if hash, err = ls.resolveHashPrefix(ctx, layer, revision); err != nil {
			return c, "", err
		}
	}
	c, err = ls.Store.RevisionContents(ctx, hash)
	return c, hash, err
}

func noDraftError(layer resolvedLayer) error {
	return fleet.Errorf(fleet.NotFound, "%s has no draft", layer.title).WithHint("everything is published")
}

func (ls *Layers) resolveHashPrefix(ctx context.Context, layer resolvedLayer, prefix string) (hash string, err error) {
	all, err := ls.Store.LayerRevisions(ctx, layer.scope, layer.owner)
	if err != nil {
		return "", err
	}
	for _, r := range all {
		if !strings.HasPrefix(r.Revision, prefix) || r.Revision == hash {
			continue
		}
		if hash != "" {
			return "", fleet.Errorf(fleet.Invalid, "%s: several revisions begin with %q", layer.title, prefix).WithHint("use a longer prefix")
		}
		hash = r.Revision
	}
	if hash == "" {
		return "", fleet.Errorf(fleet.NotFound, "%s has no revision %q", layer.title, prefix).WithHint("list them with `talos-manager layer revisions LAYER`; a unique prefix is enough")
	}
	return hash, nil
}

// Revert restores an old revision as a new save, with the usual checks.
func (ls *Layers) Revert(ctx context.Context, actor string, ref LayerRef, revision string, opts SaveOptions) (saved fleet.Layer, err error) {
	err = ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) {
		layer, err := ls.resolveLayer(ctx, snap, ref)
		if err != nil {
			return nil, err
		}
		c, _, err := ls.loadRevision(ctx, snap, layer, revision)
		if err != nil {
			return nil, err
		}
		old := snap.Layer(layer.scope, layer.owner)
		change := store.LayerEdit{Contents: c, Verb: store.VerbRevert, Base: opts.Base, Reason: opts.Reason}
		if opts.Draft {
			change.Verb = store.VerbDraft
		}
		return ls.prepareLayerWrite(ctx, snap, actor, layer, old, layerWrite{change, opts.NextInstall}, summarizeChanges(old.Contents, c), &saved)
	})
	return saved, err
}

// Publish puts a draft into effect, with the usual checks. It fails if the layer has changed since the draft was made, because
// that change would be lost. opts.Base may name the draft.
func (ls *Layers) Publish(ctx context.Context, actor string, ref LayerRef, opts SaveOptions) (saved fleet.Layer, err error) {
	err = ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) {
		layer, old, c, err := ls.loadDraft(ctx, snap, ref, opts.Base)
		if err != nil {
			return nil, err
		}
		if old.DraftBase != old.Revision {
			return nil, checkDraftNotStale(&layer, old, "")
		}
		change := store.LayerEdit{Contents: c, Verb: store.VerbPublish, Base: store.BaseRevision(old), Reason: opts.Reason}
		return ls.prepareLayerWrite(ctx, snap, actor, layer, old, layerWrite{change, opts.NextInstall}, summarizeChanges(old.Contents, c), &saved)
	})
	return saved, err
}

// Discard drops a draft, which stays in the history. opts.Base may name the draft.
func (ls *Layers) Discard(ctx context.Context, actor string, ref LayerRef, opts SaveOptions) (saved fleet.Layer, err error) {
	err = ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) {
		layer, old, _, err := ls.loadDraft(ctx, snap, ref, opts.Base)
		if err != nil {
			return nil, err
		}
		t := ls.newTrial(snap, layer.title)
		t.layers = append(t.layers, layer)
		if err := t.addAffectedServers(ctx); err != nil {
			return nil, err
		}
		c := store.LayerEdit{Scope: layer.scope, OwnerID: layer.owner, Verb: store.VerbDiscard, Actor: actor, Base: store.BaseRevision(old), Reason: t.RedactLine(opts.Reason)}
		return &PendingWrite{Action: "discard the draft of " + layer.title, Write: func(e *store.Edit) (err error) {
			if saved, err = e.SaveLayer(ctx, c); err != nil {
				return err
			}
			return e.Audit(ctx, actor, layer.eventSubject+".patches."+c.Verb, layer.eventSubject, layer.id, describeSave(layer.title, c, saved, ""))
		}}, nil
	})
	return saved, err
}

// Draft identifies a layer that has a draft.
type Draft struct {
	LayerRef
	Title    string // such as "config base"
	Revision string
	Stale    bool // the layer changed since; save the draft again before publishing
}

// Drafts returns the drafts of all layers, sorted by title.
func (ls *Layers) Drafts(ctx context.Context) ([]Draft, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	all := []Draft{}
	for _, l := range snap.Layers("") {
		if l.Draft == "" {
			continue
		}
		ref := LayerRef{Scope: l.Scope, Owner: l.OwnerID}
		if l.Scope == fleet.ScopeRole {
			owner, role, _ := strings.Cut(l.OwnerID, "/")
			ref.Owner, ref.Role = owner, fleet.Role(role)
		}
		layer, err := ls.resolveLayer(ctx, snap, ref)
		if fleet.KindOf(err) == fleet.NotFound {
			continue // the owner was just removed
		}
		if err != nil {
			return nil, err
		}
		ref.Owner = layer.name
		if l.Scope == fleet.ScopeServer {
			ref.Owner = layer.id // server names need not be unique
		}
		all = append(all, Draft{LayerRef: ref, Title: layer.title, Revision: l.Draft, Stale: l.DraftBase != l.Revision})
	}
	slices.SortFunc(all, func(a, b Draft) int { return fleet.CompareNames(a.Title, b.Title) })

	return all, nil
}

// expandBaseRevision expands an abbreviated hash of the layer's published or draft revision.
func expandBaseRevision(base string, l fleet.Layer) string {
	const shortest = 8
	for _, revision := range []string{l.Revision, l.Draft} {
		if len(base) >= shortest && strings.HasPrefix(revision, base) {
			return revision
		}
	}
	return base
}

// checkDraftNotStale rejects saving over a draft whose base is no longer published, because publishing it would undo later
// changes. To allow it, base the save on the published revision.
func checkDraftNotStale(layer *resolvedLayer, l fleet.Layer, base string) error {
	if l.Draft == "" || l.DraftBase == l.Revision || base == store.BaseRevision(l) {
		return nil
	}
	return fleet.Errorf(fleet.Conflict, "%s has changed since its draft was created", layer.title).
		WithHint("compare %s with %s. Save the draft with base %.12s once it has that change too, or discard it", RevisionDraft, RevisionCurrent, l.Revision)
}

// loadDraft returns a layer with the contents of its draft. It fails if there is no draft, or base names another revision.
func (ls *Layers) loadDraft(ctx context.Context, snap *snapshot, ref LayerRef, base string) (layer resolvedLayer, l fleet.Layer, c fleet.Contents, err error) {
	if layer, err = ls.resolveLayer(ctx, snap, ref); err != nil {
		return layer, l, c, err
	}
	l = snap.Layer(layer.scope, layer.owner)
	if l.Draft == "" {
		return layer, l, c, noDraftError(layer)
	}
	if base = expandBaseRevision(base, l); base != "" && base != l.Draft && base != store.BaseRevision(l) {
		return layer, l, c, fleet.Errorf(fleet.Conflict, "the draft of %s was modified concurrently", layer.title).WithHint("review it again")
	}
	c, err = ls.Store.RevisionContents(ctx, l.Draft)
	return layer, l, c, err
}

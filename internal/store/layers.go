package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// storedContents is the stored form of a layer's revision. Its JSON is hashed, so fields may only be added, with omitempty. The
// three legacy patch fields are no longer written, but are still read.
type storedContents struct {
	InstallImage      string            `json:"installImage,omitempty"`
	KubernetesVersion string            `json:"kubernetesVersion,omitempty"`
	KubeSpan          bool              `json:"kubeSpan,omitempty"`
	PatchAll          string            `json:"patchAll,omitempty"`
	PatchControlPlane string            `json:"patchControlPlane,omitempty"`
	PatchWorker       string            `json:"patchWorker,omitempty"`
	Patches           []fleet.Patch     `json:"patches,omitempty"`
	Variables         map[string]string `json:"variables,omitempty"`
}

func encodeContents(c fleet.Contents) string {
	return mustJSON(storedContents{
		InstallImage: c.InstallImage, KubernetesVersion: c.KubernetesVersion, KubeSpan: c.KubeSpan,
		Patches: c.Patches, Variables: c.Variables,
	})
}

func decodeContents(body []byte) (fleet.Contents, error) {
	var read storedContents
	if body == nil {
		return fleet.Contents{}, nil // only a draft so far
	}
	if err := json.Unmarshal(body, &read); err != nil {
		return fleet.Contents{}, err
	}
	c := fleet.Contents{
		InstallImage: read.InstallImage, KubernetesVersion: read.KubernetesVersion, KubeSpan: read.KubeSpan,
		Patches: read.Patches, Variables: read.Variables,
	}
	c.SetPatchText(fleet.PatchControlPlane, cmp.Or(read.PatchControlPlane, c.PatchText(fleet.PatchControlPlane)))
	c.SetPatchText(fleet.PatchWorker, cmp.Or(read.PatchWorker, c.PatchText(fleet.PatchWorker)))
	c.SetPatchText(fleet.PatchAll, cmp.Or(read.PatchAll, c.PatchText(fleet.PatchAll)))
	return c, nil
}

// contentsColumn returns the column of a revision's contents, for reading. It is sealed because patches hold secrets of
// users, such as registry logins and VPN keys.
func (s *Store) contentsColumn(revision *string, c *fleet.Contents) column {
	return column{"body", contentsAdapter{s.scanSealed(new([]byte), "config_contents", "body", revision), c}}
}

type contentsAdapter struct {
	body     sealedAdapter
	contents *fleet.Contents
}

func (a contentsAdapter) Scan(v any) (err error) {
	if err := a.body.Scan(v); err != nil {
		return err
	}
	*a.contents, err = decodeContents(*a.body.into)
	return err
}

// The verbs of a layer's history.
const (
	VerbSave    = "save"    // takes effect at once
	VerbDraft   = "draft"   // saved without taking effect
	VerbPublish = "publish" // a draft took effect
	VerbDiscard = "discard" // a draft was discarded
	VerbRevert  = "revert"  // old contents are in effect again
)

// LayerRevision records who saved a revision of a layer, when and why.
type LayerRevision struct {
	Revision string // sha256 of the contents, hex
	Verb     string // VerbSave, …
	Actor    string
	Reason   string
	At       time.Time
}

func layerColumns(l *fleet.Layer) columns {
	return columns{
		{"scope", &l.Scope},
		{"owner_id", &l.OwnerID},
		{"revision", nullStringAdapter{&l.Revision}},
		{"draft", nullStringAdapter{&l.Draft}},
		{"draft_base", &l.DraftBase},
		{"saved_at", timeAdapter{&l.SavedAt}},
	}
}

func (s *Store) layerColumnsWithContents(l *fleet.Layer) columns {
	return append(layerColumns(l), s.contentsColumn(&l.Revision, &l.Contents))
}

func revisionColumns(v *LayerRevision) columns {
	return columns{
		{"revision", &v.Revision},
		{"verb", &v.Verb},
		{"actor", &v.Actor},
		{"why", &v.Reason},
		{"saved_at", timeAdapter{&v.At}},
	}
}

// Layer returns the layer that is in effect. A layer that was never saved is empty and has no revision.
func (s *Store) Layer(ctx context.Context, scope fleet.Scope, owner string) (fleet.Layer, error) {
	l, err := s.readLayer(ctx, s.reader, scope, owner)
	return l, s.wrapError("read the patches of "+string(scope)+" "+owner, err)
}

func (s *Store) readLayer(ctx context.Context, q queryer, scope fleet.Scope, owner string) (fleet.Layer, error) {
	all, err := selectAll(ctx, q, s.layerColumnsWithContents, `layers LEFT JOIN config_contents USING (revision) WHERE scope = $1 AND owner_id = $2`, scope, owner)
	if err != nil || len(all) == 0 {
		return fleet.Layer{Scope: scope, OwnerID: owner}, err
	}
	return all[0], nil
}

// LayerRevisions lists a layer's revisions, newest first. It also works for owners that were removed.
func (s *Store) LayerRevisions(ctx context.Context, scope fleet.Scope, owner string) ([]LayerRevision, error) {
	all, err := selectAll(ctx, s.reader, revisionColumns, `layer_revisions WHERE scope = $1 AND owner_id = $2 ORDER BY position DESC`, scope, owner)
	return all, s.wrapError("list the revisions of "+string(scope)+" "+owner, err)
}

// LayerHistoryEntry is a revision together with its contents.
type LayerHistoryEntry struct {
	LayerRevision
	Contents fleet.Contents
}

// LayerHistory lists a layer's revisions with their contents, oldest first.
func (s *Store) LayerHistory(ctx context.Context, scope fleet.Scope, owner string) ([]LayerHistoryEntry, error) {
	all, err := selectAll(ctx, s.reader, func(v *LayerHistoryEntry) columns {
		return append(revisionColumns(&v.LayerRevision), s.contentsColumn(&v.Revision, &v.Contents))
	}, `layer_revisions JOIN config_contents USING (revision) WHERE scope = $1 AND owner_id = $2 ORDER BY position`, scope, owner)
	return all, s.wrapError("read the history of "+string(scope)+" "+owner, err)
}

// RevisionContents returns the contents of a revision of any layer.
func (s *Store) RevisionContents(ctx context.Context, revision string) (fleet.Contents, error) {
	all, err := selectAll(ctx, s.reader, s.contentsColumns, `config_contents WHERE revision = $1`, revision)
	if err != nil {
		return fleet.Contents{}, s.wrapError("read revision "+revision, err)
	}
	if len(all) == 0 {
		return fleet.Contents{}, fleet.Errorf(fleet.NotFound, "no revision %q", revision).WithHint("to list revisions, run `talos-manager layer revisions LAYER`")
	}
	return all[0].Contents, nil
}

type revisionContents struct {
	revision string
	fleet.Contents
}

func (s *Store) contentsColumns(c *revisionContents) columns {
	return columns{{"revision", &c.revision}, s.contentsColumn(&c.revision, &c.Contents)}
}

// NeverSaved is the LayerEdit.Base for a layer that has never been saved.
const NeverSaved = "none"

// BaseRevision returns the LayerEdit.Base for a change to l as it is now.
func BaseRevision(l fleet.Layer) string { return cmp.Or(l.Revision, NeverSaved) }

// LayerEdit is a change to one layer.
type LayerEdit struct {
	Scope    fleet.Scope
	OwnerID  string
	Contents fleet.Contents // ignored for VerbDiscard
	Verb     string
	Actor    string
	Reason   string
	// Base is the revision that the change is based on. The edit fails with fleet.Conflict unless Base is still in effect or,
	// for a draft, is the current draft. NeverSaved means that none was in effect. Empty skips the check.
	Base string
}

// SaveLayer applies a change to a layer. Contents that are already in effect make no new revision.
func (e *Edit) SaveLayer(ctx context.Context, c LayerEdit) (fleet.Layer, error) {
	old, err := e.lockLayer(ctx, c)
	if err != nil {
		return old, err
	}
	if c.Base != "" && c.Base != BaseRevision(old) && !(c.Verb == VerbDraft && c.Base == old.Draft) {
		return old, fleet.Errorf(fleet.Conflict, "the patches of %s %s were modified concurrently", c.Scope, c.OwnerID).
			WithHint("check what changed, and save again")
	}

	updated := old
	now := e.s.now().UTC().Truncate(time.Microsecond)
	changes := old.Revision == "" || encodeContents(c.Contents) != encodeContents(old.Contents)
	written := ""
	switch c.Verb {
	case VerbDiscard:
		if old.Draft == "" {
			return old, nil
		}
		written, updated.Draft, updated.DraftBase = old.Draft, "", ""
	case VerbDraft:
		if written, err = e.s.writeContents(ctx, e.t, c.Contents); err != nil {
			return old, err
		}
		if written == old.Draft && old.DraftBase == old.Revision {
			return old, nil
		}
		updated.Draft, updated.DraftBase = written, old.Revision
	default:
		if c.Verb == VerbPublish {
			updated.Draft, updated.DraftBase = "", ""
		}
		if changes {
			if updated.Revision, err = e.s.writeContents(ctx, e.t, c.Contents); err != nil {
				return old, err
			}
			updated.Contents, updated.SavedAt = c.Contents.Clone(), now
		} else if c.Verb != VerbPublish {
			return old, nil
		}
		written = updated.Revision
	}

	e.t.watchLayer(ctx, old, updated)
	return updated, e.writeLayer(ctx, updated, c, written, now)
}

// lockLayer reads a layer for a change. On Postgres it serializes changes to that layer.
func (e *Edit) lockLayer(ctx context.Context, c LayerEdit) (fleet.Layer, error) {
	_, err := e.t.ExecContext(ctx, `
		INSERT INTO layers (scope, owner_id) VALUES ($1, $2) ON CONFLICT (scope, owner_id) DO UPDATE SET saved_at = layers.saved_at`, c.Scope, c.OwnerID)
	if err != nil {
		return fleet.Layer{}, err
	}
	return e.s.readLayer(ctx, e.t, c.Scope, c.OwnerID)
}

func (e *Edit) writeLayer(ctx context.Context, l fleet.Layer, c LayerEdit, revision string, now time.Time) error {
	update, args := layerColumns(&l).updateWhere("layers", "scope = $? AND owner_id = $?", l.Scope, l.OwnerID)
	if _, err := e.t.ExecContext(ctx, update, args...); err != nil {
		return err
	}
	entry := LayerRevision{Revision: revision, Verb: c.Verb, Actor: c.Actor, Reason: c.Reason, At: now}
	err := e.t.insert(ctx, "layer_revisions", append(revisionColumns(&entry), columns{
		{"scope", l.Scope},
		{"owner_id", l.OwnerID},
		{"position", expr("(SELECT COUNT(*) FROM layer_revisions WHERE scope = $? AND owner_id = $?)", l.Scope, l.OwnerID)},
	}...))
	e.t.markChanged(layerTable(l.Scope), l.OwnerID)
	e.t.recordsChanged = true
	return err
}

// layerTable returns the table to report a layer's change under, which is its owner's.
func layerTable(scope fleet.Scope) string {
	switch scope {
	case fleet.ScopeServer:
		return "servers"
	case fleet.ScopeConfig:
		return "configs"
	}
	return "clusters"
}

// writeContents stores the contents under their hash, which it returns.
func (s *Store) writeContents(ctx context.Context, t *tx, c fleet.Contents) (revision string, err error) {
	body := encodeContents(c)
	sum := sha256.Sum256([]byte(body))
	revision = hex.EncodeToString(sum[:])
	_, err = t.ExecContext(ctx, `INSERT INTO config_contents (revision, body) VALUES ($1, $2) ON CONFLICT (revision) DO NOTHING`,
		revision, s.seal([]byte(body), "config_contents", "body", revision))
	return revision, err
}

// removeLayer deletes the current layer of an owner that is being removed. Its revisions are kept.
func removeLayer(ctx context.Context, t *tx, scope fleet.Scope, owner string) error {
	_, err := t.ExecContext(ctx, `DELETE FROM layers WHERE scope = $1 AND owner_id = $2`, scope, owner)
	return err
}

// moveServerPatches migrates the patch in each server's assignment to the server's layer.
func (s *Store) moveServerPatches(ctx context.Context, t *tx) error {
	type patch struct {
		id, text string
	}
	all, err := queryAll(ctx, t, func(r row) (p patch, err error) {
		err = r.Scan(&p.id, s.scanSealedText(&p.text, "servers", "patch", &p.id))
		return p, err
	}, `SELECT id, patch FROM servers WHERE patch IS NOT NULL ORDER BY id`)
	if err != nil {
		return err
	}
	e := &Edit{s: s, t: t}
	for _, p := range all {
		var c fleet.Contents
		c.SetPatchText(fleet.PatchOwn, p.text)
		_, err := e.SaveLayer(ctx, LayerEdit{Scope: fleet.ScopeServer, OwnerID: p.id, Contents: c, Verb: VerbSave, Actor: "talos-manager", Reason: "its patch moved here"})
		if err != nil {
			return err
		}
	}
	return nil
}

package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// A request often acts first and writes its event afterwards. So that a crash or a full disk in between hides nothing, pending
// entries are on disk before or with the act:
//
//	BeginAuditedRequest   adds one for the request itself
//	a write               adds one with the fields that it changed, in its own transaction
//	an event              takes the pending changes of its object into its entry
//	EndAuditedRequest     appends what is left; the request's own entry only if it failed or has no other
//	FlushPendingAudit     appends what requests left that never ended

// watchedObject is an object that a transaction is changing, and that no event has described yet.
type watchedObject struct {
	entry  AuditEntry             // with the object's names before the change
	before map[string]auditFields // by table
}

// watch must precede a write to the rows of an object in one of auditedTables; insert and update call it themselves. It does
// nothing outside of requests. An error fails the transaction.
func (t *tx) watch(ctx context.Context, table, id string) {
	w := t.watchObject(ctx, auditedTables[table].kind, id)
	if w != nil && w.before[table] == nil && t.watchErr == nil {
		w.before[table], t.watchErr = t.readAuditFields(ctx, table, id)
	}
}

// watchRow is watch for insert and update. It leaves out servers, which a sync writes by the thousand.
func (t *tx) watchRow(ctx context.Context, table, id string) {
	if auditedTables[table].key == "id" && table != "servers" {
		t.watch(ctx, table, id)
	}
}

// watchLayer records the save of a layer as a change to its owner.
func (t *tx) watchLayer(ctx context.Context, old, updated fleet.Layer) {
	kind, id := string(updated.Scope), updated.OwnerID
	if updated.Scope == fleet.ScopeRole {
		kind = "cluster"
		id, _, _ = strings.Cut(id, "/")
	}
	if w := t.watchObject(ctx, kind, id); w != nil {
		w.entry.Changes = append(w.entry.Changes, layerChanges(old, updated)...)
	}
}

func (t *tx) watchObject(ctx context.Context, kind, id string) *watchedObject {
	if requestOf(ctx) == "" || t.watchErr != nil {
		return nil
	}
	if t.watched[id] == nil {
		w := &watchedObject{entry: AuditEntry{Action: kind + ".change", Kind: kind, ObjectID: id}, before: map[string]auditFields{}}
		t.watchErr = findAuditObject(ctx, t, &w.entry)
		t.watched[id] = w
	}
	return t.watched[id]
}

func requestOf(ctx context.Context) string {
	if c := rights.CallerOf(ctx); c != nil {
		return c.Request
	}
	return ""
}

// takeWatched stops watching an object, and returns an entry with its changes so far.
func (t *tx) takeWatched(ctx context.Context, id string) (AuditEntry, error) {
	w := t.watched[id]
	delete(t.watched, id)
	before, after := auditFields{}, auditFields{}
	for table, fields := range w.before {
		now, err := t.readAuditFields(ctx, table, id)
		if err != nil {
			return AuditEntry{}, err
		}
		maps.Copy(before, fields)
		maps.Copy(after, now)
	}
	w.entry.Changes = append(w.entry.Changes, compareAuditFields(before, after)...)
	return w.entry, nil
}

// takeChanges moves the request's changes to the object of e into e, from earlier transactions and from this one.
func (t *tx) takeChanges(ctx context.Context, e *AuditEntry) error {
	request := requestOf(ctx)
	if request == "" || e.ObjectID == "" || t.watchErr != nil {
		return t.watchErr
	}
	pending, err := selectPending(ctx, t, `request = $1 AND id <> $1`, request)
	if err != nil {
		return err
	}
	for _, p := range pending {
		if p.ObjectID != e.ObjectID {
			continue
		}
		if _, err := t.deletePending(ctx, p.ID); err != nil {
			return err
		}
		e.absorb(p)
	}

	if t.watched[e.ObjectID] == nil {
		return nil
	}
	watched, err := t.takeWatched(ctx, e.ObjectID)
	e.absorb(watched)
	return err
}

// absorb adds the changes of an earlier state of e's object, and the names that e lacks because the object is gone.
func (e *AuditEntry) absorb(earlier AuditEntry) {
	e.Changes = append(e.Changes, earlier.Changes...)
	if rest := len(e.Changes) - maxAuditChanges; rest > 1 {
		e.Changes = append(e.Changes[:maxAuditChanges], AuditChange{Field: fmt.Sprintf("and %d more", rest)})
	}

	e.Object = cmp.Or(e.Object, earlier.Object)
	switch {
	case e.ClusterID == "":
		e.ClusterID, e.Cluster = earlier.ClusterID, earlier.Cluster
	case earlier.ClusterID != "" && earlier.ClusterID != e.ClusterID: // the administrators of one must not learn of the other
		e.ClusterID, e.Cluster = "", ""
	}
}

// saveWatched writes the changes that no event of this transaction has taken as pending entries.
func (t *tx) saveWatched(ctx context.Context) error {
	for _, id := range slices.Sorted(maps.Keys(t.watched)) {
		watched, err := t.takeWatched(ctx, id)
		if err != nil {
			return err
		}
		if len(watched.Changes) == 0 {
			continue
		}
		if i := slices.IndexFunc(t.entries, func(e AuditEntry) bool { return e.ObjectID == id }); i >= 0 { // the event came first
			t.entries[i].absorb(watched)
			continue
		}

		e := AuditEntry{Action: watched.Action, Kind: watched.Kind, ObjectID: id}
		if err := findAuditObject(ctx, t, &e); err != nil {
			return err
		}
		e.absorb(watched)
		e.Text = "changed " + e.Kind + " " + e.Object
		if err := t.insertPending(ctx, t.store.withCaller(ctx, e)); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) insertPending(ctx context.Context, e AuditEntry) error {
	return t.insert(ctx, "audit_pending", columns{{"id", e.ID}, {"request", e.Request}, {"at", toMicros(e.At)}, {"entry", jsonAdapter{&e}}})
}

// deletePending reports whether the entry was still there. Another replica may have flushed it.
func (t *tx) deletePending(ctx context.Context, id string) (bool, error) {
	n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM audit_pending WHERE id = $1`, id))
	return n > 0, err
}

func selectPending(ctx context.Context, q queryer, condition string, args ...any) ([]AuditEntry, error) {
	scan := func(r row) (e AuditEntry, err error) {
		err = r.Scan(jsonAdapter{&e})
		return e, err
	}
	return queryAll(rights.Unscoped(ctx), q, scan, `SELECT entry FROM audit_pending WHERE `+condition+` ORDER BY at, id`, args...)
}

// BeginAuditedRequest records that the request of ctx is about to act. It must not act if that fails.
func (s *Store) BeginAuditedRequest(ctx context.Context, e AuditEntry) error {
	e.ID, e.Result = requestOf(ctx), AuditUnknown
	return s.write(ctx, "write the audit log", func(t *tx) error {
		if err := findAuditObject(ctx, t, &e); err != nil {
			return err
		}
		return t.insertPending(ctx, s.withCaller(ctx, e))
	})
}

// EndAuditedRequest appends the pending entries of the request of ctx. remark is added to the text of the request's own entry.
// Without a result, that entry is dropped.
func (s *Store) EndAuditedRequest(ctx context.Context, result AuditResult, remark string) error {
	request := requestOf(ctx)
	pending, err := selectPending(ctx, s.reader, `request = $1`, request)
	if err != nil || len(pending) == 0 {
		return s.wrapError("read the audit log", err)
	}
	return s.write(ctx, "write the audit log", func(t *tx) error {
		if err := t.queuePending(ctx, pending); err != nil {
			return err
		}
		i := slices.IndexFunc(t.entries, func(e AuditEntry) bool { return e.ID == request })
		if i < 0 {
			return nil
		}
		own := t.entries[i]
		t.entries = slices.Delete(t.entries, i, i+1)

		others, err := queryAll(ctx, t, scanText, `SELECT id FROM audit_log WHERE request = $1 LIMIT 1`, request)
		if result != "" && (result != AuditDone || len(others)+len(t.entries) == 0) {
			own.Result, own.Text = result, own.Text+remark
			t.entries = append(t.entries, own)
		}
		return err
	})
}

// FlushPendingAudit appends the pending entries from before a time, whose requests are taken to have died with their manager.
func (s *Store) FlushPendingAudit(ctx context.Context, before time.Time) error {
	pending, err := selectPending(ctx, s.reader, `at < $1`, toMicros(before))
	if err != nil || len(pending) == 0 {
		return s.wrapError("read the audit log", err)
	}
	return s.write(ctx, "write the audit log", func(t *tx) error { return t.queuePending(ctx, pending) })
}

// queuePending moves pending entries to those that the commit appends.
func (t *tx) queuePending(ctx context.Context, pending []AuditEntry) error {
	for _, e := range pending {
		found, err := t.deletePending(ctx, e.ID)
		if err != nil {
			return err
		}
		if found {
			t.entries = append(t.entries, e)
		}
	}
	return nil
}

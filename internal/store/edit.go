package store

import (
	"cmp"
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Edit is one atomic transaction that changes the inputs of machine configs and writes the matching events.
type Edit struct {
	s *Store
	t *tx
}

// Version counts the changes to the inputs of machine configs, across all replicas.
type Version struct {
	Records     int64 // clusters, configs, layers, schematics, vSwitches
	Assignments int64 // and the versions that nodes run
}

// ErrStale means that something has changed since the caller checked it, and must be checked again. It is a fleet.Conflict.
var ErrStale = fleet.Errorf(fleet.Conflict, "a record that this depends on was modified concurrently").WithHint("try again")

// Edit runs fn in one transaction. base is the version that the caller checked the change against; the error is ErrStale if
// anything has changed since. A nil base skips that check. fn may run more than once, and must use the store only through the
// edit.
func (s *Store) Edit(ctx context.Context, action string, base *Version, fn func(*Edit) error) error {
	return s.write(ctx, action, func(t *tx) error {
		if err := fn(&Edit{s: s, t: t}); err != nil {
			return err
		}
		if base == nil {
			return nil
		}
		if err := t.bumpServerRevisions(ctx); err != nil {
			return err
		}
		// Do this last, because it blocks every other edit until the commit.
		if err := t.lockCounterAt(ctx, "assignments", base.Assignments); err != nil {
			return err
		}
		return t.lockCounterAt(ctx, "records", base.Records)
	})
}

// lockCounter locks a counter until the commit.
func (t *tx) lockCounter(ctx context.Context, name string) error {
	_, err := t.ExecContext(ctx, `INSERT INTO counters (name, n) VALUES ($1, 0) ON CONFLICT (name) DO UPDATE SET n = counters.n`, name)
	return err
}

var errRolledBack error = fleet.Errorf(fleet.Conflict, "rolled back")

// TryEdit runs fn like Edit and then rolls it back, to find out whether the database would take the change.
func (s *Store) TryEdit(ctx context.Context, action string, fn func(*Edit) error) error {
	err := s.Edit(ctx, action, nil, func(e *Edit) error { return cmp.Or(fn(e), errRolledBack) })
	if errors.Is(err, errRolledBack) {
		return nil
	}
	return err
}

// lockCounterAt locks a counter until the commit, and returns ErrStale unless its value is n.
func (t *tx) lockCounterAt(ctx context.Context, name string, n int64) error {
	if err := t.lockCounter(ctx, name); err != nil {
		return err
	}
	var current int64
	if err := t.QueryRowContext(ctx, `SELECT n FROM counters WHERE name = $1`, name).Scan(&current); err != nil {
		return err
	}
	if current != n {
		return ErrStale
	}
	return nil
}

// bumpCounters increments the counters of what has changed. It is the last step before a commit.
func (t *tx) bumpCounters(ctx context.Context) error {
	for _, c := range []struct {
		name    string
		changed bool
	}{{"assignments", t.assignmentsChanged}, {"records", t.recordsChanged}} { // always in this order, to avoid deadlocks
		if !c.changed {
			continue
		}
		_, err := t.ExecContext(ctx, `INSERT INTO counters (name, n) VALUES ($1, 1) ON CONFLICT (name) DO UPDATE SET n = counters.n + 1`, c.name)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) Version(ctx context.Context) (Version, error) {
	v, err := readVersion(ctx, s.reader)
	return v, s.wrapError("check for changes", err)
}

func readVersion(ctx context.Context, q queryer) (v Version, err error) {
	err = q.QueryRowContext(ctx, `
		SELECT COALESCE((SELECT n FROM counters WHERE name = 'records'), 0), COALESCE((SELECT n FROM counters WHERE name = 'assignments'), 0)`).
		Scan(&v.Records, &v.Assignments)
	return v, err
}

// Audit writes an event within the edit. text is for people.
func (e *Edit) Audit(ctx context.Context, actor, verb, subject, id, text string) error {
	return e.s.addEvent(ctx, e.t, &fleet.Event{Actor: actor, Verb: verb, Subject: subject, TargetID: id, Text: text})
}

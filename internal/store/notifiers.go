package store

import (
	"context"
	"database/sql/driver"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// notifierUpdateColumns lists the columns that UpdateNotifier writes.
func (s *Store) notifierUpdateColumns(n *fleet.Notifier) columns {
	return columns{
		{"name", &n.Name},
		s.secretTextColumn("notifiers", "address", &n.ID, &n.Address),
		{"what", notifierAdapter{n}},
	}
}

func (s *Store) notifierColumns(n *fleet.Notifier) columns {
	return append(columns{
		{"id", &n.ID},
		{"problem", &n.Problem},
		{"problem_at", timeAdapter{&n.ProblemAt}},
		{"created_at", timeAdapter{&n.CreatedAt}},
	}, s.notifierUpdateColumns(n)...)
}

// notifierSettings holds the fields of a notifier that are stored as JSON.
type notifierSettings struct {
	Kind       fleet.NotifierKind `json:"kind"`
	Quiet      []string           `json:"quiet,omitempty"`
	TimeZone   string             `json:"timeZone,omitempty"`
	UrgentOnly bool               `json:"urgentOnly,omitempty"`
}

// notifierAdapter stores the fields of notifierSettings as JSON.
type notifierAdapter struct{ n *fleet.Notifier }

func (a notifierAdapter) Scan(v any) error {
	var rest notifierSettings
	err := jsonAdapter{&rest}.Scan(v)
	a.n.Kind, a.n.QuietHours, a.n.TimeZone, a.n.UrgentOnly = rest.Kind, rest.Quiet, rest.TimeZone, rest.UrgentOnly
	return err
}

func (a notifierAdapter) Value() (driver.Value, error) {
	return mustJSON(notifierSettings{Kind: a.n.Kind, Quiet: a.n.QuietHours, TimeZone: a.n.TimeZone, UrgentOnly: a.n.UrgentOnly}), nil
}

// CreateNotifier inserts a notifier. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateNotifier(ctx context.Context, n fleet.Notifier) (fleet.Notifier, error) {
	s.fillIDAndTime(&n.ID, &n.CreatedAt)
	n.Problem, n.ProblemAt = "", time.Time{}
	return n, s.Edit(ctx, "add alert channel "+n.Name, nil, func(e *Edit) error { return e.CreateNotifier(ctx, n) })
}

// CreateNotifier is like Store.CreateNotifier, within the edit. ID and CreatedAt must already be set.
func (e *Edit) CreateNotifier(ctx context.Context, n fleet.Notifier) error {
	e.t.markChanged("notifiers", n.ID)
	return wrapNameTaken(e.t.insert(ctx, "notifiers", e.s.notifierColumns(&n)), "alert channel", n.Name)
}

// UpdateNotifier updates a notifier. The error is fleet.Conflict if its new name is taken.
func (s *Store) UpdateNotifier(ctx context.Context, n fleet.Notifier) error {
	return s.Edit(ctx, "change alert channel "+n.Name, nil, func(e *Edit) error { return e.UpdateNotifier(ctx, n) })
}

// UpdateNotifier is like Store.UpdateNotifier, within the edit.
func (e *Edit) UpdateNotifier(ctx context.Context, n fleet.Notifier) error {
	changed, err := e.t.update(ctx, "notifiers", n.ID, e.s.notifierUpdateColumns(&n))
	e.t.markChanged("notifiers", n.ID)
	return wrapNameTaken(requireRow(changed, err, "alert channel", n.ID), "alert channel", n.Name)
}

// Notifier returns the notifier with this ID or name.
func (s *Store) Notifier(ctx context.Context, ref string) (fleet.Notifier, error) {
	return getByRef(ctx, s, "alert channel", ref, s.notifierColumns, `notifiers WHERE id = $1 OR name = $1`)
}

// Notifiers lists all notifiers, sorted by name.
func (s *Store) Notifiers(ctx context.Context) ([]fleet.Notifier, error) {
	all, err := selectAll(ctx, s.reader, s.notifierColumns, `notifiers ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list alert channels", err)
}

// SetNotifierProblem records why a message was not delivered; "" means that it was.
func (s *Store) SetNotifierProblem(ctx context.Context, id, problem string) error {
	return s.write(ctx, "record whether alert channel "+id+" works", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE notifiers SET problem = $2, problem_at = $3 WHERE id = $1 AND problem <> $2`, id, sanitize(problem), toMicros(s.now())))
		if n > 0 {
			t.markChanged("notifiers", id)
		}
		return err
	})
}

func (s *Store) RemoveNotifier(ctx context.Context, id string) error {
	return s.Edit(ctx, "remove alert channel "+id, nil, func(e *Edit) error { return e.RemoveNotifier(ctx, id) })
}

// RemoveNotifier is like Store.RemoveNotifier, within the edit.
func (e *Edit) RemoveNotifier(ctx context.Context, id string) error {
	e.t.watch(ctx, "notifiers", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM notifiers WHERE id = $1`, id))
	e.t.markChanged("notifiers", id)
	return requireRow(n, err, "alert channel", id)
}

package store

import (
	"context"
	"database/sql/driver"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// notifierSettings lists the columns that UpdateNotifier writes.
func (s *Store) notifierSettings(n *fleet.Notifier) columns {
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
		{"problem_at", moment{&n.ProblemAt}},
		{"created_at", moment{&n.CreatedAt}},
	}, s.notifierSettings(n)...)
}

// notifierRest is what of a notifier is no column.
type notifierRest struct {
	Kind       fleet.NotifierKind `json:"kind"`
	Quiet      []string           `json:"quiet,omitempty"`
	TimeZone   string             `json:"timeZone,omitempty"`
	UrgentOnly bool               `json:"urgentOnly,omitempty"`
}

// notifierAdapter stores the fields of notifierRest as JSON.
type notifierAdapter struct{ n *fleet.Notifier }

func (a notifierAdapter) Scan(v any) error {
	var rest notifierRest
	err := document{&rest}.Scan(v)
	a.n.Kind, a.n.QuietHours, a.n.TimeZone, a.n.UrgentOnly = rest.Kind, rest.Quiet, rest.TimeZone, rest.UrgentOnly
	return err
}

func (a notifierAdapter) Value() (driver.Value, error) {
	return encode(notifierRest{Kind: a.n.Kind, Quiet: a.n.QuietHours, TimeZone: a.n.TimeZone, UrgentOnly: a.n.UrgentOnly}), nil
}

// CreateNotifier writes a new one. fleet.Conflict when the name is taken.
func (s *Store) CreateNotifier(ctx context.Context, n fleet.Notifier) (fleet.Notifier, error) {
	s.stamp(&n.ID, &n.CreatedAt)
	n.Problem, n.ProblemAt = "", time.Time{}
	err := s.write(ctx, "add notifier "+n.Name, func(t *tx) error {
		err := t.insert(ctx, "notifiers", s.notifierColumns(&n))
		t.changed("notifiers", n.ID)
		return err
	})
	return n, taken(err, "notifier", n.Name)
}

// UpdateNotifier changes one. fleet.Conflict when its new name is taken.
func (s *Store) UpdateNotifier(ctx context.Context, n fleet.Notifier) error {
	err := s.write(ctx, "change notifier "+n.Name, func(t *tx) error {
		changed, err := t.update(ctx, "notifiers", n.ID, s.notifierSettings(&n))
		t.changed("notifiers", n.ID)
		return one(changed, err, "notifier", n.ID)
	})
	return taken(err, "notifier", n.Name)
}

// Notifier reads one by id or name.
func (s *Store) Notifier(ctx context.Context, ref string) (fleet.Notifier, error) {
	return lookUp(ctx, s, "notifier", ref, s.notifierColumns, `notifiers WHERE id = $1 OR name = $1`)
}

// Notifiers lists all by name.
func (s *Store) Notifiers(ctx context.Context) ([]fleet.Notifier, error) {
	all, err := selectAll(ctx, s.reader, s.notifierColumns, `notifiers ORDER BY `+s.byName("name"))
	return all, s.explain("list notifiers", err)
}

// NotifierProblem notes why a message did not arrive; "" if it did.
func (s *Store) NotifierProblem(ctx context.Context, id, problem string) error {
	return s.write(ctx, "note whether notifier "+id+" works", func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE notifiers SET problem = $2, problem_at = $3 WHERE id = $1 AND problem <> $2`, id, text(problem), micros(s.now())))
		if n > 0 {
			t.changed("notifiers", id)
		}
		return err
	})
}

// RemoveNotifier forgets one.
func (s *Store) RemoveNotifier(ctx context.Context, id string) error {
	return s.write(ctx, "remove notifier "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `DELETE FROM notifiers WHERE id = $1`, id))
		t.changed("notifiers", id)
		return one(n, err, "notifier", id)
	})
}

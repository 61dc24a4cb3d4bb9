package store

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SaveForm stores a submitted form, sealed, until the given time, and returns an unguessable ID. It also deletes expired forms.
func (s *Store) SaveForm(ctx context.Context, body []byte, until time.Time) (id string, err error) {
	id = rand.Text()
	err = s.write(ctx, "store a form", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM sent_forms WHERE expires_at <= $1`, toMicros(s.now())); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO sent_forms (id, body, expires_at) VALUES ($1, $2, $3)`, id, s.seal(body, "sent_forms", "body", id), toMicros(until))
		return err
	})
	return id, err
}

// SavedForm returns a stored form. The error is fleet.NotFound if it has expired or was deleted.
func (s *Store) SavedForm(ctx context.Context, id string) ([]byte, error) {
	scan := func(r row) (body []byte, err error) {
		err = r.Scan(s.scanSealed(&body, "sent_forms", "body", &id))
		return body, err
	}
	all, err := queryAll(ctx, s.reader, scan, `SELECT body FROM sent_forms WHERE id = $1 AND expires_at > $2`, id, toMicros(s.now()))
	missing := fleet.Errorf(fleet.NotFound, "the form has expired")
	return firstRow(all, s.wrapError("read a submitted form", err), missing)
}

// DeleteForm deletes a stored form, if it exists.
func (s *Store) DeleteForm(ctx context.Context, id string) error {
	return s.write(ctx, "remove a form", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM sent_forms WHERE id = $1`, id)
		return err
	})
}

// TakeForm deletes a stored form, and reports whether it existed. Of several calls for one form, only one gets true.
func (s *Store) TakeForm(ctx context.Context, id string) (taken bool, err error) {
	err = s.write(ctx, "claim a form", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM sent_forms WHERE id = $1 AND expires_at > $2`, id, toMicros(s.now())))
		taken = n > 0
		return err
	})
	return taken && err == nil, err
}

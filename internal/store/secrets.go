package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// EnsureSecret returns one of the program's own secrets, and first stores value if there is none. The first replica to call it wins.
func (s *Store) EnsureSecret(ctx context.Context, name, value string) (stored string, err error) {
	err = s.write(ctx, "store the secret "+name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO own_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING`,
			name, s.seal([]byte(value), "own_secrets", "value", name))
		if err != nil {
			return err
		}
		return t.QueryRowContext(ctx, `SELECT value FROM own_secrets WHERE name = $1`, name).Scan(s.scanSealedText(&stored, "own_secrets", "value", &name))
	})
	return stored, err
}

// Secret returns one of the program's own secrets. The error is fleet.NotFound if it does not exist.
func (s *Store) Secret(ctx context.Context, name string) (string, error) {
	scan := func(r row) (value string, err error) {
		err = r.Scan(s.scanSealedText(&value, "own_secrets", "value", &name))
		return value, err
	}
	all, err := queryAll(ctx, s.reader, scan, `SELECT value FROM own_secrets WHERE name = $1`, name)
	missing := fleet.Errorf(fleet.NotFound, "secret %q not found", name)
	return firstRow(all, s.wrapError("read the secret "+name, err), missing)
}

// SetSecret stores one of the program's own secrets, sealed.
func (s *Store) SetSecret(ctx context.Context, name, value string) error {
	return s.write(ctx, "store the secret "+name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO own_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = excluded.value`,
			name, s.seal([]byte(value), "own_secrets", "value", name))
		return err
	})
}

func (s *Store) RemoveSecret(ctx context.Context, name string) error {
	return s.write(ctx, "remove the secret "+name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM own_secrets WHERE name = $1`, name)
		return err
	})
}

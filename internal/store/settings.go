package store

import (
	"context"
	"encoding/json"
)

// Setting returns a setting, or "" if it was never set.
func (s *Store) Setting(ctx context.Context, name string) (string, error) {
	all, err := queryAll(ctx, s.reader, scanText, `SELECT value FROM settings WHERE name = $1`, name)
	if err != nil || len(all) == 0 {
		return "", s.wrapError("read setting "+name, err)
	}
	return all[0], nil
}

// SetSetting writes a setting. Settings are not sealed, so never store a secret in one.
func (s *Store) SetSetting(ctx context.Context, name, value string) error {
	return s.write(ctx, "write setting "+name, func(t *tx) error { return setSetting(ctx, t, name, value) })
}

// SetSetting is like Store.SetSetting.
func (e *Edit) SetSetting(ctx context.Context, name, value string) error {
	return setSetting(ctx, e.t, name, value)
}

func setSetting(ctx context.Context, t *tx, name, value string) error {
	_, err := t.ExecContext(ctx, `
		INSERT INTO settings (name, value) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = excluded.value`, name, sanitize(value))
	t.markChanged("settings", name)
	return err
}

// CompareAndSwapSetting writes a setting if its value is still old ("" for unset), and reports whether it did.
func (s *Store) CompareAndSwapSetting(ctx context.Context, name, old, value string) (changed bool, err error) {
	err = s.write(ctx, "write setting "+name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `
			INSERT INTO settings (name, value) VALUES ($1, $2)
			ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE settings.value = $3`, name, sanitize(value), sanitize(old)))
		if changed = n > 0; changed {
			t.markChanged("settings", name)
		}
		return err
	})
	return changed, err
}

// EnsureSetting returns a setting, and first sets it to value if it is unset. The first replica to call it wins.
func (s *Store) EnsureSetting(ctx context.Context, name, value string) (stored string, err error) {
	err = s.write(ctx, "write setting "+name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `INSERT INTO settings (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING`, name, sanitize(value)))
		if err != nil {
			return err
		}
		if n > 0 {
			t.markChanged("settings", name)
		}
		return t.QueryRowContext(ctx, `SELECT value FROM settings WHERE name = $1`, name).Scan(&stored)
	})
	return stored, err
}

// JSONSetting decodes a setting into the pointer v. It leaves v unchanged if the setting was never set.
func (s *Store) JSONSetting(ctx context.Context, name string, v any) error {
	text, err := s.Setting(ctx, name)
	if err != nil || text == "" {
		return err
	}
	return json.Unmarshal([]byte(text), v)
}

// SetJSONSetting stores the JSON encoding of v as a setting.
func (s *Store) SetJSONSetting(ctx context.Context, name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.SetSetting(ctx, name, string(text))
}

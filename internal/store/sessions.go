package store

import (
	"context"
	"time"
)

// EndSession marks a session as ended until its cookie would have expired anyway.
func (s *Store) EndSession(ctx context.Context, hash string, until time.Time) error {
	return s.write(ctx, "end a session", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `DELETE FROM ended_sessions WHERE expires_at <= $1`, toMicros(s.now())); err != nil {
			return err
		}
		_, err := t.ExecContext(ctx, `INSERT INTO ended_sessions (hash, expires_at) VALUES ($1, $2) ON CONFLICT (hash) DO NOTHING`, hash, toMicros(until))
		return err
	})
}

// IsSessionEnded reports whether a session was ended before it expired.
func (s *Store) IsSessionEnded(ctx context.Context, hash string) (bool, error) {
	all, err := queryAll(ctx, s.reader, scanText, `SELECT hash FROM ended_sessions WHERE hash = $1`, hash)
	return len(all) > 0, s.wrapError("look whether a session was ended", err)
}

package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// TakeGuess takes one guess from a source, and reports whether it had one left. A source has burst guesses, and gets one back
// after each interval.
func (s *Store) TakeGuess(ctx context.Context, source string, burst int, interval time.Duration, now time.Time) (ok bool, err error) {
	empty := now.Add(time.Duration(burst) * interval)
	err = s.write(ctx, "count a login", func(t *tx) error {
		// A time beyond empty was written before the clock was set back.
		if _, err := t.ExecContext(ctx, `DELETE FROM guesses WHERE full_at <= $1 OR source = $2 AND full_at > $3`,
			toMicros(now), source, toMicros(empty.Add(fleet.MaxClockSkew))); err != nil {
			return err
		}
		n, err := rowsAffected(t.ExecContext(ctx, `
			INSERT INTO guesses (source, full_at) VALUES ($1, $2)
			ON CONFLICT (source) DO UPDATE SET full_at = guesses.full_at + $3 WHERE guesses.full_at + $3 <= $4`,
			source, toMicros(now.Add(interval)), interval.Microseconds(), toMicros(empty)))
		ok = n > 0
		return err
	})
	return ok, err
}

// ReturnGuess undoes TakeGuess.
func (s *Store) ReturnGuess(ctx context.Context, source string, interval time.Duration) error {
	return s.write(ctx, "count a login", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE guesses SET full_at = full_at - $2 WHERE source = $1`, source, interval.Microseconds())
		return err
	})
}

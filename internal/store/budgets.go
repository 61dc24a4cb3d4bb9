package store

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Budget is the call count of one group of endpoints of one account. The zero value means that no call was taken.
type Budget struct {
	start        time.Time // fixed window: when it began
	used         int64     // fixed window: calls since then
	fullAt       time.Time // refilling: when all calls will be restored
	blockedUntil time.Time // the provider rejects calls until then
}

// Take returns the budget after one call at now, or the time when the next call is available. Calls are restored all at the
// window's end or, with refill, evenly over it. It has no side effects.
func (b Budget) Take(limit int, window time.Duration, refill bool, now time.Time) (after Budget, retryAt time.Time) {
	b = b.clampToNow(window, now)
	if b.blockedUntil.After(now) {
		return b, b.blockedUntil
	}
	interval := window / time.Duration(limit)

	if !b.blockedUntil.IsZero() { // the provider's block is over, so restart the count as it does
		b.start, b.used = time.Time{}, 0
		if empty := b.blockedUntil.Add(window - interval); refill && b.fullAt.Before(empty) {
			b.fullAt = empty // one call is available, and the rest still have to refill
		}
		b.blockedUntil = time.Time{}
	}

	if refill {
		return b.takeEvenly(interval, window, now)
	}
	if b.start.IsZero() || !now.Before(b.start.Add(window)) {
		b.start, b.used = now, 0
	}

	if b.used >= int64(limit) {
		return b, b.start.Add(window)
	}
	b.used++
	return b, time.Time{}
}

// clampToNow limits the stored times to plausible values. After the clock is set back, they lie too far in the future.
func (b Budget) clampToNow(window time.Duration, now time.Time) Budget {
	if b.start.After(now) {
		b.start = now
	}
	end := now.Add(window)
	if b.fullAt.After(end) {
		b.fullAt = end
	}
	if b.blockedUntil.After(end) {
		b.blockedUntil = end
	}
	return b
}

// takeEvenly is the generic cell rate algorithm: a full bucket allows a burst of all calls, and then one is restored per interval.
func (b Budget) takeEvenly(interval, window time.Duration, now time.Time) (Budget, time.Time) {
	full := b.fullAt
	if full.Before(now) {
		full = now
	}
	full = full.Add(interval)
	if full.Sub(now) > window {
		return b, full.Add(-window)
	}
	b.fullAt = full
	return b, time.Time{}
}

// Used returns the number of calls in use at now, and when all of them will be restored. The time is zero if none is in use.
func (b Budget) Used(limit int, window time.Duration, refill bool, now time.Time) (used int, restoredAt time.Time) {
	b = b.clampToNow(window, now)
	switch {
	case b.blockedUntil.After(now):
		return limit, b.blockedUntil
	case refill && b.fullAt.After(now):
		interval := window / time.Duration(limit)
		return int((b.fullAt.Sub(now) + interval - 1) / interval), b.fullAt
	case refill || b.used == 0 || !now.Before(b.start.Add(window)) || !b.blockedUntil.IsZero():
		return 0, time.Time{}
	}
	return int(b.used), b.start.Add(window)
}

// Budget returns the call count of an account's group of endpoints.
func (s *Store) Budget(ctx context.Context, account, group string) (b Budget, err error) {
	err = s.reader.QueryRowContext(ctx, `SELECT window_start, used, full_at, blocked_till FROM budgets WHERE account_id = $1 AND endpoints = $2`, account, group).
		Scan(timeAdapter{&b.start}, &b.used, timeAdapter{&b.fullAt}, timeAdapter{&b.blockedUntil})
	if errors.Is(err, sql.ErrNoRows) {
		return Budget{}, nil
	}
	return b, s.wrapError("read the rate limit for "+group, err)
}

// TakeCall takes one call from an account's budget for a group of endpoints, which all replicas share. It returns the zero time
// on success, or else when to retry. See Budget.Take for the limit's parameters.
func (s *Store) TakeCall(ctx context.Context, account, group string, limit int, window time.Duration, refill bool, now time.Time) (retryAt time.Time, err error) {
	if limit < 1 || window <= 0 {
		return time.Time{}, fleet.Errorf(fleet.Internal, "the rate limit for %s allows %d calls in %s", group, limit, window)
	}
	err = s.write(ctx, "count a call against the rate limit for "+group, func(t *tx) error {
		var b Budget
		// The update changes nothing but locks the row until the end of the transaction.
		err := t.QueryRowContext(ctx, `
			INSERT INTO budgets (account_id, endpoints) VALUES ($1, $2)
			ON CONFLICT (account_id, endpoints) DO UPDATE SET used = budgets.used
			RETURNING window_start, used, full_at, blocked_till`, account, group).
			Scan(timeAdapter{&b.start}, &b.used, timeAdapter{&b.fullAt}, timeAdapter{&b.blockedUntil})
		if err != nil {
			return err
		}
		b, retryAt = b.Take(limit, window, refill, now)
		if !retryAt.IsZero() {
			return nil
		}
		_, err = t.ExecContext(ctx, `
			UPDATE budgets SET window_start = $3, used = $4, full_at = $5, blocked_till = $6 WHERE account_id = $1 AND endpoints = $2`,
			account, group, toMicros(b.start), b.used, toMicros(b.fullAt), toMicros(b.blockedUntil))
		return err
	})

	return retryAt, err
}

// MarkCallsExhausted records that the provider rejects calls until the given time, regardless of our count.
func (s *Store) MarkCallsExhausted(ctx context.Context, account, group string, until time.Time) error {
	return s.write(ctx, "record that the rate limit for "+group+" is exhausted", func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			INSERT INTO budgets (account_id, endpoints, blocked_till) VALUES ($1, $2, $3)
			ON CONFLICT (account_id, endpoints) DO UPDATE SET
				blocked_till = CASE WHEN budgets.blocked_till > excluded.blocked_till THEN budgets.blocked_till ELSE excluded.blocked_till END`,
			account, group, toMicros(until))
		return err
	})
}

// SetCallsRestoredAt corrects the count of a refilling group: all its calls are available again at the given time.
func (s *Store) SetCallsRestoredAt(ctx context.Context, account, group string, at time.Time) error {
	return s.write(ctx, "correct the rate limit for "+group, func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE budgets SET full_at = $3 WHERE account_id = $1 AND endpoints = $2`,
			account, group, toMicros(at))
		return err
	})
}

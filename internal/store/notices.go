package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// One replica at a time sends a notice. If it dies, another retries after noticeClaimTimeout.
	noticeClaimTimeout = 2 * time.Minute
	// A resolved notice is deleted after noticeRetention, once every notifier that got it has also got its end.
	noticeRetention = 24 * time.Hour
	// After unsentNoticeRetention it is deleted even if its end could not be sent.
	unsentNoticeRetention = 30 * 24 * time.Hour
)

func scanNotice(r row) (n fleet.Notice, err error) {
	var key string
	err = r.Scan(&key, jsonAdapter{&n}, timeAdapter{&n.Since}, timeAdapter{&n.Until})
	n.Key = key
	return n, err
}

// Notices lists the open and the recently resolved notices, oldest first.
func (s *Store) Notices(ctx context.Context) ([]fleet.Notice, error) {
	all, err := queryAll(ctx, s.reader, scanNotice, `SELECT about, what, since, until FROM notices ORDER BY since, about`)
	return all, s.wrapError("list alerts", err)
}

// UpdateNotices stores the current notices, marks others as resolved, and deletes old resolved ones.
func (s *Store) UpdateNotices(ctx context.Context, current []fleet.Notice, resolvedKeys []string) error {
	return s.write(ctx, "record alerts", func(t *tx) error {
		for _, n := range current {
			if _, err := t.ExecContext(ctx, `INSERT INTO notices (about, what, since, until) VALUES ($1, $2, $3, 0)
				ON CONFLICT (about) DO UPDATE SET what = excluded.what, since = excluded.since, until = 0`, n.Key, mustJSON(n), toMicros(n.Since)); err != nil {
				return err
			}
		}
		for _, key := range resolvedKeys {
			if _, err := t.ExecContext(ctx, `UPDATE notices SET until = $2 WHERE about = $1 AND until = 0`, key, toMicros(s.now())); err != nil {
				return err
			}
		}
		_, err := t.ExecContext(ctx, `DELETE FROM notices WHERE until <> 0 AND (until < $1 OR until < $2
			AND NOT EXISTS (SELECT 1 FROM notices_told WHERE notices_told.about = notices.about AND sent <> 0 AND over = 0))`,
			toMicros(s.now().Add(-unsentNoticeRetention)), toMicros(s.now().Add(-noticeRetention)))
		return err
	})
}

// SentNotice records when a notifier was sent a notice, and when it was sent its resolution. Zero means not yet.
type SentNotice struct {
	Key                    string
	SentAt, ResolvedSentAt time.Time
	Severity               int64 // of the notice when it was sent
}

func scanSentNotice(r row) (t SentNotice, err error) {
	err = r.Scan(&t.Key, timeAdapter{&t.SentAt}, timeAdapter{&t.ResolvedSentAt}, &t.Severity)
	return t, err
}

func (s *Store) SentNotices(ctx context.Context, notifierID string) ([]SentNotice, error) {
	all, err := queryAll(ctx, s.reader, scanSentNotice, `SELECT about, sent, over, grade FROM notices_told WHERE notifier_id = $1`, notifierID)
	return all, s.wrapError("list sent alerts", err)
}

// ClaimNotices claims the sending of notices, or of their resolution, to a notifier. It returns the notices that no other
// replica is sending. MarkNoticesSent completes a claim; otherwise it expires.
func (s *Store) ClaimNotices(ctx context.Context, notifierID string, notices []fleet.Notice, resolved bool) (claimed []fleet.Notice, err error) {
	statement := `INSERT INTO notices_told (notifier_id, about, claimed, sent, over)
		SELECT $1, $2, $3, 0, 0 WHERE EXISTS (SELECT 1 FROM notices WHERE about = $2)
		ON CONFLICT (notifier_id, about) DO UPDATE SET claimed = excluded.claimed WHERE notices_told.claimed < $4
		AND (notices_told.sent = 0 OR notices_told.over <> 0 OR notices_told.grade < $5)`
	if resolved {
		statement = `UPDATE notices_told SET claimed = $3 WHERE notifier_id = $1 AND about = $2 AND claimed < $4 AND sent <> 0 AND over = 0`
	}
	err = s.write(ctx, "claim alerts for delivery", func(t *tx) error {
		claimed = nil
		for _, notice := range notices {
			args := []any{notifierID, notice.Key, toMicros(s.now()), toMicros(s.now().Add(-noticeClaimTimeout))}
			if !resolved {
				args = append(args, notice.Severity)
			}
			n, err := rowsAffected(t.ExecContext(ctx, statement, args...))
			if err != nil {
				return err
			}
			if n > 0 {
				claimed = append(claimed, notice)
			}
		}
		return nil
	})
	return claimed, err
}

// MarkNoticesSent records that the notices, or their resolution, were sent to a notifier.
func (s *Store) MarkNoticesSent(ctx context.Context, notifierID string, notices []fleet.Notice, resolved bool) error {
	statement := `UPDATE notices_told SET claimed = 0, sent = $3, over = 0, grade = $4 WHERE notifier_id = $1 AND about = $2`
	if resolved {
		statement = `UPDATE notices_told SET claimed = 0, over = $3 WHERE notifier_id = $1 AND about = $2`
	}
	return s.write(ctx, "record sent alerts", func(t *tx) error {
		for _, notice := range notices {
			args := []any{notifierID, notice.Key, toMicros(s.now())}
			if !resolved {
				args = append(args, notice.Severity)
			}
			if _, err := t.ExecContext(ctx, statement, args...); err != nil {
				return err
			}
		}
		return nil
	})
}

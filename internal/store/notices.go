package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// Telling is done by one replica at a time; if that one ends meanwhile, another begins anew after this.
	tellingTakes = 2 * time.Minute
	// What was over for so long is forgotten, if everybody who was told of it knows that.
	noticesKept = 24 * time.Hour
	// What nobody could be told for so long is forgotten, too.
	untoldKept = 30 * 24 * time.Hour
)

func scanNotice(r row) (n fleet.Notice, err error) {
	var about string
	err = r.Scan(&about, document{&n}, moment{&n.Since}, moment{&n.Until})
	n.Key = about
	return n, err
}

// Notices lists what needs a person, and what did lately, the oldest first.
func (s *Store) Notices(ctx context.Context) ([]fleet.Notice, error) {
	all, err := list(ctx, s.reader, scanNotice, `SELECT about, what, since, until FROM notices ORDER BY since, about`)
	return all, s.explain("list notices", err)
}

// NoteNotices writes down what is there now and what is over, and forgets what was over long ago.
func (s *Store) NoteNotices(ctx context.Context, now []fleet.Notice, over []string) error {
	return s.write(ctx, "note what needs a person", func(t *tx) error {
		for _, n := range now {
			if _, err := t.ExecContext(ctx, `INSERT INTO notices (about, what, since, until) VALUES ($1, $2, $3, 0)
				ON CONFLICT (about) DO UPDATE SET what = excluded.what, since = excluded.since, until = 0`, n.Key, encode(n), micros(n.Since)); err != nil {
				return err
			}
		}
		for _, about := range over {
			if _, err := t.ExecContext(ctx, `UPDATE notices SET until = $2 WHERE about = $1 AND until = 0`, about, micros(s.now())); err != nil {
				return err
			}
		}
		_, err := t.ExecContext(ctx, `DELETE FROM notices WHERE until <> 0 AND (until < $1 OR until < $2
			AND NOT EXISTS (SELECT 1 FROM notices_told WHERE notices_told.about = notices.about AND sent <> 0 AND over = 0))`,
			micros(s.now().Add(-untoldKept)), micros(s.now().Add(-noticesKept)))
		return err
	})
}

// Told is when somebody was told of something, and when that it is over; zero: not yet.
type Told struct {
	About      string
	Sent, Over time.Time
	Grade      int64 // that the notice had then
}

func scanTold(r row) (t Told, err error) {
	return t, r.Scan(&t.About, moment{&t.Sent}, moment{&t.Over}, &t.Grade)
}

// Told lists what a notifier was told.
func (s *Store) Told(ctx context.Context, notifierID string) ([]Told, error) {
	all, err := list(ctx, s.reader, scanTold, `SELECT about, sent, over, grade FROM notices_told WHERE notifier_id = $1`, notifierID)
	return all, s.explain("list what was told", err)
}

// ClaimTelling takes up to tell a notifier of something, or that it is over, and gives those of them that nobody else tells at the moment.
// It is done when ToldNow was called; who is stopped before leaves it to the next.
func (s *Store) ClaimTelling(ctx context.Context, notifierID string, notices []fleet.Notice, over bool) (ours []fleet.Notice, err error) {
	statement := `INSERT INTO notices_told (notifier_id, about, claimed, sent, over)
		SELECT $1, $2, $3, 0, 0 WHERE EXISTS (SELECT 1 FROM notices WHERE about = $2)
		ON CONFLICT (notifier_id, about) DO UPDATE SET claimed = excluded.claimed WHERE notices_told.claimed < $4
		AND (notices_told.sent = 0 OR notices_told.over <> 0 OR notices_told.grade < $5)`
	if over {
		statement = `UPDATE notices_told SET claimed = $3 WHERE notifier_id = $1 AND about = $2 AND claimed < $4 AND sent <> 0 AND over = 0`
	}
	err = s.write(ctx, "take up to tell what needs a person", func(t *tx) error {
		ours = nil
		for _, notice := range notices {
			args := []any{notifierID, notice.Key, micros(s.now()), micros(s.now().Add(-tellingTakes))}
			if !over {
				args = append(args, notice.Severity)
			}
			n, err := affected(t.ExecContext(ctx, statement, args...))
			if err != nil {
				return err
			}
			if n > 0 {
				ours = append(ours, notice)
			}
		}
		return nil
	})
	return ours, err
}

// ToldNow notes that a notifier was told.
func (s *Store) ToldNow(ctx context.Context, notifierID string, notices []fleet.Notice, over bool) error {
	statement := `UPDATE notices_told SET claimed = 0, sent = $3, over = 0, grade = $4 WHERE notifier_id = $1 AND about = $2`
	if over {
		statement = `UPDATE notices_told SET claimed = 0, over = $3 WHERE notifier_id = $1 AND about = $2`
	}
	return s.write(ctx, "note what was told", func(t *tx) error {
		for _, notice := range notices {
			args := []any{notifierID, notice.Key, micros(s.now())}
			if !over {
				args = append(args, notice.Severity)
			}
			if _, err := t.ExecContext(ctx, statement, args...); err != nil {
				return err
			}
		}
		return nil
	})
}

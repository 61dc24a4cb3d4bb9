package store

import (
	"context"
	"time"
)

// Freshness is the age of a cluster's stored state.
type Freshness struct {
	CheckedAt   time.Time // of the last check whose results were stored, to the minute; zero if there was none
	StaleReason string    // "" while the state is current
}

// Freshness returns the age of the state of each bootstrapped cluster, by ID.
func (s *Store) Freshness(ctx context.Context) (map[string]Freshness, error) {
	checks, err := selectAll(ctx, s.reader, lastCheckColumns, `clusters WHERE bootstrapped_at <> 0`)
	_, writesFail := s.health.state()
	all := map[string]Freshness{}
	for _, check := range checks {
		f := Freshness{CheckedAt: check.at}
		switch {
		case writesFail:
			f.StaleReason = "the manager's database rejects writes"
		case check.isOverdue(s.now()):
			f.StaleReason = "no recent health check is stored"
		}
		all[check.clusterID] = f
	}
	return all, s.wrapError("read when clusters were checked", err)
}

// MarkChecked records that a check of a cluster, which took that long, has stored its results. They count as current for validFor.
// It writes at most once a minute.
func (s *Store) MarkChecked(ctx context.Context, clusterID string, took, validFor time.Duration) error {
	checks, err := selectAll(ctx, s.reader, lastCheckColumns, `clusters WHERE id = $1`, clusterID)
	if err != nil || len(checks) == 0 {
		return s.wrapError("read when a cluster was checked", err)
	}
	last, now := checks[0], s.now()
	lastFailure, writesFail := s.health.state()
	resultsLost := now.Sub(lastFailure).Abs() <= took // on a nearly full disk, this small write could still succeed
	isRecent := now.Sub(last.at).Abs() < time.Minute
	if resultsLost || isRecent && !writesFail {
		return nil
	}
	return s.write(ctx, "record the check of cluster "+clusterID, func(t *tx) error {
		if writesFail || last.isOverdue(now) {
			t.markChangedForReaders("clusters", clusterID)
		}
		_, err := t.ExecContext(ctx, `UPDATE clusters SET checked_at = $2, stale_at = $3 WHERE id = $1`,
			clusterID, toMicros(now), toMicros(now.Add(validFor)))
		return err
	})
}

type lastCheck struct {
	clusterID   string
	at, staleAt time.Time
}

func lastCheckColumns(c *lastCheck) columns {
	return columns{{"id", &c.clusterID}, {"checked_at", timeAdapter{&c.at}}, {"stale_at", timeAdapter{&c.staleAt}}}
}

func (c lastCheck) isOverdue(now time.Time) bool { return !c.staleAt.IsZero() && now.After(c.staleAt) }

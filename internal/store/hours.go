package store

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func hourKeyColumns(h *fleet.Hour) columns {
	return columns{{"subject_id", &h.SubjectID}, {"start", timeAdapter{&h.Start}}}
}

func hourValueColumns(h *fleet.Hour) columns {
	return columns{{"down", &h.Down}, {"degraded", &h.Degraded}, {"changes", &h.Changes}, {"upgrade", &h.Upgrade}}
}

func hourColumns(h *fleet.Hour) columns { return append(hourKeyColumns(h), hourValueColumns(h)...) }

// Hours lists the stored hours of the given subjects, or of all subjects if there is none, oldest first.
func (s *Store) Hours(ctx context.Context, since time.Time, subjectIDs ...string) ([]fleet.Hour, error) {
	f := filter{}
	f.and("start >= $?", toMicros(since))
	whereIn(&f, "subject_id", subjectIDs)
	all, err := selectAll(ctx, s.reader, hourColumns, `hours`+f.where()+` ORDER BY start, subject_id`, f.args...)
	return all, s.wrapError("list hourly history", err)
}

// LastObservedHour returns the start of the newest hour in which the manager ran, or the zero time.
func (s *Store) LastObservedHour(ctx context.Context) (start time.Time, err error) {
	err = s.reader.QueryRowContext(ctx, `SELECT COALESCE(MAX(start), 0) FROM hours WHERE subject_id = ''`).Scan(timeAdapter{&start})
	return start, s.wrapError("read the last hour", err)
}

// SaveHours stores hours, which must not start before since, and deletes expired ones. It writes only what has changed.
func (s *Store) SaveHours(ctx context.Context, since time.Time, hours []fleet.Hour) error {
	stored, err := s.Hours(ctx, since)
	if err != nil {
		return err
	}
	isStored := map[fleet.Hour]bool{}
	for _, h := range stored {
		h.Start = h.Start.UTC()
		isStored[h] = true
	}
	hours = slices.DeleteFunc(slices.Clone(hours), func(h fleet.Hour) bool {
		h.Start = h.Start.UTC()
		return isStored[h]
	})
	if len(hours) == 0 {
		return nil
	}

	// Replicas that locked the same rows in different orders would deadlock.
	slices.SortFunc(hours, func(a, b fleet.Hour) int {
		return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.SubjectID, b.SubjectID))
	})
	return s.write(ctx, "save hourly history", func(t *tx) error {
		for _, h := range hours {
			if err := t.upsert(ctx, "hours", "subject_id, start", hourKeyColumns(&h), hourValueColumns(&h)); err != nil {
				return err
			}
		}
		t.markChanged("hours", "")
		_, err := t.ExecContext(ctx, `DELETE FROM hours WHERE start < $1`, toMicros(s.now().Add(-fleet.HourRetention)))
		return err
	})
}

// ClusterEvent is an event with the cluster of its target.
type ClusterEvent struct {
	fleet.Event
	ClusterID string // "" for a server without a cluster
}

// ClusterEvents lists the events of all clusters, their configs and all servers since a time, without their texts.
func (s *Store) ClusterEvents(ctx context.Context, since time.Time) ([]ClusterEvent, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (e ClusterEvent, err error) {
		err = r.Scan(timeAdapter{&e.At}, &e.Verb, &e.Subject, &e.TargetID, &e.Actor, &e.ClusterID)
		return e, err
	}, `
		SELECT at, verb, subject, target_id, actor, COALESCE(servers.cluster_id, '') FROM events JOIN servers ON servers.id = target_id WHERE at >= $1
		UNION ALL
		SELECT at, verb, subject, target_id, actor, clusters.id FROM events JOIN clusters ON target_id IN (clusters.id, clusters.config_id) WHERE at >= $1`, toMicros(since))
	return all, s.wrapError("list the events of clusters", err)
}

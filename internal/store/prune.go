package store

import (
	"context"
	"time"
)

// pruneBatchSize keeps each delete transaction short.
const pruneBatchSize = 500

// Prune deletes the events and finished operations that are older than before, or beyond the newest maxCount, and returns how
// many. It keeps the last operation of each server and the last of each kind on each cluster, which determine their condition,
// and the children of active operations. Etcd snapshots have their own retention.
func (s *Store) Prune(ctx context.Context, before time.Time, maxCount int) (events, operations int64, err error) {
	if err := s.pruneSnapshots(ctx); err != nil {
		return 0, 0, err
	}
	events, err = s.pruneTable(ctx, "events", "at", "TRUE", before, maxCount)
	if err != nil {
		return events, 0, err
	}
	operations, err = s.pruneTable(ctx, "operations", "created_at", `state IN ('succeeded', 'failed', 'cancelled') AND NOT (`+isLatestSQL+`)
		AND NOT EXISTS (SELECT 1 FROM operations whole WHERE whole.id = operations.parent_id AND whole.state NOT IN ('succeeded', 'failed', 'cancelled'))`, before, maxCount)
	return events, operations, err
}

func (s *Store) pruneTable(ctx context.Context, table, timeColumn, condition string, before time.Time, maxCount int) (removed int64, err error) {
	last, err := queryAll(ctx, s.reader, func(r row) (t time.Time, err error) {
		err = r.Scan(timeAdapter{&t})
		return t, err
	}, `SELECT `+timeColumn+` FROM `+table+` ORDER BY `+timeColumn+` DESC, id DESC LIMIT 1 OFFSET $1`, maxCount)
	if err != nil {
		return 0, s.wrapError("count "+table, err)
	}
	if len(last) > 0 && !last[0].Before(before) {
		before = last[0].Add(time.Microsecond)
	}
	for {
		n, err := s.pruneBatch(ctx, table, `SELECT id FROM `+table+` WHERE `+timeColumn+` < $1 AND `+condition+` ORDER BY `+timeColumn+`, id LIMIT $2`, before)
		if removed += n; err != nil || n < pruneBatchSize {
			return removed, err
		}
	}
}

func (s *Store) pruneBatch(ctx context.Context, table, idQuery string, before time.Time) (removed int64, err error) {
	err = s.write(ctx, "delete old "+table, func(t *tx) error {
		removed = 0
		ids, err := queryAll(ctx, t, scanText, idQuery, toMicros(before), pruneBatchSize)
		if err != nil || len(ids) == 0 {
			return err
		}
		for _, id := range ids {
			if table == "operations" {
				for _, part := range []string{"operation_log", "operation_steps", "operation_values"} {
					if _, err := t.ExecContext(ctx, `DELETE FROM `+part+` WHERE operation_id = $1`, id); err != nil {
						return err
					}
				}
			}
			if _, err := t.ExecContext(ctx, `DELETE FROM `+table+` WHERE id = $1`, id); err != nil {
				return err
			}
			removed++
		}
		t.markChanged(table, "")
		return nil
	})
	return removed, err
}

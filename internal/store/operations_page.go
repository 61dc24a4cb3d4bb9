package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// OperationQuery selects and sorts operations for a list page. Zero fields match everything.
type OperationQuery struct {
	States    []fleet.OperationState
	Kind      string
	ServerID  string
	ClusterID string
	Actor     string
	Search    string    // an ID, or a substring of the server or cluster name, step, wait, question or error
	Since     time.Time // created at or after
	Until     time.Time // created before
	Sort      string    // begun, duration, kind, state or actor; a "-" prefix reverses. "": waiting for a person first, then newest
	Limit     int       // 0: all
	Offset    int
}

// orderBy returns the ORDER BY clause. The duration of an unfinished operation runs until now.
func (q OperationQuery) orderBy(f *filter, now time.Time) string {
	column, descending := strings.CutPrefix(q.Sort, "-")
	direction := " ASC"
	if descending {
		direction = " DESC"
	}
	switch column {
	case "kind", "state", "actor":
	case "begun":
		column = "created_at"
	case "duration":
		f.args = append(f.args, toMicros(now))
		column = fmt.Sprintf("(CASE WHEN finished_at > 0 THEN finished_at ELSE $%d END - created_at)", len(f.args))
	default:
		return ` ORDER BY CASE WHEN state = 'asking' THEN 0 WHEN state = 'failed' AND ` + isLatestSQL + ` THEN 1 ELSE 2 END, created_at DESC, id DESC`
	}
	return " ORDER BY " + column + direction + ", id" + direction
}

func (q OperationQuery) filter() filter {
	f := filter{}
	whereIn(&f, "state", q.States)
	for _, equal := range []struct{ column, value string }{
		{"kind", q.Kind}, {"server_id", q.ServerID}, {"cluster_id", q.ClusterID}, {"actor", q.Actor},
	} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}
	if q.Search != "" {
		pattern := containsPattern(q.Search)
		f.and(`(operations.id = $? OR LOWER(step || ' ' || waiting_for || ' ' || question || ' ' || error) LIKE $? ESCAPE '!'
			OR server_id IN (SELECT id FROM servers WHERE LOWER(name) LIKE $? ESCAPE '!')
			OR cluster_id IN (SELECT id FROM clusters WHERE LOWER(name) LIKE $? ESCAPE '!'))`, q.Search, pattern, pattern, pattern)
	}
	if !q.Since.IsZero() {
		f.and("created_at >= $?", toMicros(q.Since))
	}
	if !q.Until.IsZero() {
		f.and("created_at < $?", toMicros(q.Until))
	}
	return f
}

// OperationPage returns one page of the matching operations, without their steps, and the total number of matches.
func (s *Store) OperationPage(ctx context.Context, q OperationQuery) (page []fleet.Operation, total int, err error) {
	counted := q.filter()
	where := counted.where()
	if err := s.reader.QueryRowContext(ctx, `SELECT COUNT(*) FROM operations`+where, counted.args...).Scan(&total); err != nil {
		return nil, 0, s.wrapError("count operations", err)
	}
	f := q.filter()
	where = f.where()
	order := q.orderBy(&f, s.now())
	page, err = selectAll(ctx, s.reader, operationColumns, `operations`+where+order+f.limitOffset(q.Limit, q.Offset), f.args...)
	return page, total, s.wrapError("list operations", err)
}

// RunTime is how long an operation took from its creation.
type RunTime struct {
	ID        string
	CreatedAt time.Time
	Duration  time.Duration
}

// RunTimes returns the durations of the last limit successful operations of a kind, oldest first.
func (s *Store) RunTimes(ctx context.Context, kind string, limit int) ([]RunTime, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (v RunTime, err error) {
		var end time.Time
		err = r.Scan(&v.ID, timeAdapter{&v.CreatedAt}, timeAdapter{&end})
		v.Duration = end.Sub(v.CreatedAt)
		return v, err
	}, `SELECT id, created_at, finished_at FROM operations WHERE kind = $1 AND state = 'succeeded' ORDER BY created_at DESC, id DESC LIMIT $2`, kind, limit)
	slices.Reverse(all)
	return all, s.wrapError("read operation durations", err)
}

// filterSampleSize is how many of the newest records are scanned for the choices that a filter offers.
const filterSampleSize = 2000

// OperationActors lists the distinct actors of recent operations.
func (s *Store) OperationActors(ctx context.Context) ([]string, error) {
	all, err := queryAll(ctx, s.reader, scanText,
		`SELECT DISTINCT actor FROM (SELECT actor FROM operations ORDER BY created_at DESC, id DESC LIMIT $1) AS newest ORDER BY actor`, filterSampleSize)
	return all, s.wrapError("list the actors of operations", err)
}

// EventActors lists the distinct actors of recent events.
func (s *Store) EventActors(ctx context.Context) ([]string, error) {
	all, err := queryAll(ctx, s.reader, scanText,
		`SELECT DISTINCT actor FROM (SELECT actor FROM events ORDER BY at DESC, id DESC LIMIT $1) AS newest ORDER BY actor`, filterSampleSize)
	return all, s.wrapError("list the actors of events", err)
}

// EventVerbs lists the distinct verbs of recent events.
func (s *Store) EventVerbs(ctx context.Context) ([]string, error) {
	all, err := queryAll(ctx, s.reader, scanText,
		`SELECT DISTINCT verb FROM (SELECT verb FROM events ORDER BY at DESC, id DESC LIMIT $1) AS newest ORDER BY verb`, filterSampleSize)
	return all, s.wrapError("list the verbs of events", err)
}

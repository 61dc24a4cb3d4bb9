package store

import (
	"context"
	"database/sql"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const operationColumns = `id, kind, server_id, cluster_id, parent_id, actor, state, step, waiting_for, wait_until,
	question, asked, answer, error, hint, cause, done, total, unit, outcome, created_at, updated_at, finished_at`

func operationFields(o *fleet.Operation) []any {
	return []any{
		&o.ID, &o.Kind, &o.ServerID, &o.ClusterID, &o.ParentID, &o.Actor, &o.State, &o.Step, &o.WaitingFor,
		moment{&o.WaitUntil},
		&o.Question.Text,
		asked{&o.Question},
		&o.Answer, &o.Error, &o.Hint,
		cause{o},
		&o.Done, &o.Total, &o.Unit, &o.Outcome,
		moment{&o.CreatedAt},
		moment{&o.UpdatedAt},
		moment{&o.FinishedAt},
	}
}

// asked reads the facts of a question whose text was read before it. A release that knows only texts may have asked since:
// facts of another text are of an earlier question.
type asked struct{ q *fleet.Question }

// Scan is for package sql.
func (a asked) Scan(v any) error {
	var q fleet.Question
	if err := (document{&q}).Scan(v); err != nil {
		return err
	}
	if q.Text != a.q.Text {
		q = fleet.Question{Text: a.q.Text, Title: a.q.Text}
	}
	*a.q = q
	return nil
}

// questionRefs are the two columns of a question.
func questionRefs(q *fleet.Question) (words, facts *string) {
	if q == nil {
		return nil, nil
	}
	if q.Text == "" {
		return new(string), new(string)
	}
	c := *q
	c.Text = text(c.Text)
	return &c.Text, new(encode(c))
}

// caused is a cause as it is kept: with the error that it is of. A release that knows only texts may have written another one
// since.
type caused struct {
	fleet.Cause
	Of string `json:"Of"`
}

// cause reads the cause of an error that was read before it.
type cause struct{ op *fleet.Operation }

// Scan is for package sql.
func (c cause) Scan(v any) error {
	var kept caused
	if err := (document{&kept}).Scan(v); err != nil {
		return err
	}
	if c.op.Cause = (fleet.Cause{}); kept.Of == c.op.Error {
		c.op.Cause = kept.Cause
	}
	return nil
}

// causeRef is the column of a cause: it changes with the error, and is empty for one without.
func causeRef(c *workflow.Change) *string {
	switch {
	case c.Error == nil:
		return nil
	case c.Cause.Empty():
		return new(string)
	}
	return new(encode(caused{c.Cause, text(*c.Error)}))
}

func scanOperation(r row) (o fleet.Operation, err error) { return o, r.Scan(operationFields(&o)...) }

// Operation reads one with its steps.
func (s *Store) Operation(ctx context.Context, id string) (fleet.Operation, error) {
	all, err := s.withSteps(ctx, `SELECT `+operationColumns+` FROM operations WHERE id = $1`, id)
	if err != nil {
		return fleet.Operation{}, s.explain("read operation "+id, err)
	}
	if len(all) == 0 {
		return fleet.Operation{}, missing("operation", id)
	}
	return all[0], nil
}

// Children lists the operations whose parent is id, oldest first, with their steps.
func (s *Store) Children(ctx context.Context, id string) ([]fleet.Operation, error) {
	all, err := s.withSteps(ctx, `
		SELECT `+operationColumns+` FROM operations WHERE parent_id = $1 AND parent_id <> '' ORDER BY created_at, id`, id)
	return all, s.explain("list the children of operation "+id, err)
}

func (s *Store) withSteps(ctx context.Context, query string, args ...any) ([]fleet.Operation, error) {
	t, err := s.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer t.Rollback()
	all, err := list(ctx, t, scanOperation, query, args...)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if all[i].Steps, err = steps(ctx, t, all[i].ID); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// snapshot is a transaction that reads everything as of one moment.
func (s *Store) snapshot(ctx context.Context) (*sql.Tx, error) {
	if s.pool == nil {
		return s.reader.BeginTx(ctx, nil) // always so in SQLite
	}
	return s.reader.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
}

func steps(ctx context.Context, q queryer, id string) ([]fleet.OperationStep, error) {
	return list(ctx, q, func(r row) (p fleet.OperationStep, err error) {
		return p, r.Scan(&p.Name, &p.State, &p.Attempts, moment{&p.StartedAt}, moment{&p.FinishedAt}, &p.Error)
	}, `SELECT name, state, attempts, started_at, finished_at, error FROM operation_steps WHERE operation_id = $1 ORDER BY position`, id)
}

func (s *Store) values(ctx context.Context, q queryer, id string) (map[string][]byte, error) {
	type pair struct {
		name  string
		value []byte
	}
	all, err := list(ctx, q, func(r row) (p pair, err error) {
		var key string
		if err := r.Scan(&key, &p.name, s.sealed(&p.value, "operation_values", "value", &key)); err != nil {
			return p, err
		}
		return p, nil
	}, `SELECT operation_id || '/' || name, name, value FROM operation_values WHERE operation_id = $1`, id)
	values := map[string][]byte{}
	for _, p := range all {
		values[p.name] = p.value
	}
	return values, err
}

// OperationInput reads what an operation was ordered with, JSON.
func (s *Store) OperationInput(ctx context.Context, id string) ([]byte, error) {
	h, err := s.held(ctx, s.reader, id)
	return h.input, s.explain("read what operation "+id+" was ordered with", err)
}

// nothingNewer is the condition of operations after which nothing was begun on their server, or nothing alike on their cluster.
// It looks the newest one up in an index, for each operation: Postgres would compare each with all others if it were asked whether there is a newer one.
const nothingNewer = `operations.id = CASE WHEN operations.server_id <> ''
	THEN (SELECT newest.id FROM operations newest WHERE newest.server_id = operations.server_id
		ORDER BY newest.created_at DESC, newest.id DESC LIMIT 1)
	ELSE (SELECT newest.id FROM operations newest WHERE newest.server_id = '' AND newest.cluster_id = operations.cluster_id AND newest.kind = operations.kind
		ORDER BY newest.created_at DESC, newest.id DESC LIMIT 1) END`

// OperationFilter chooses operations; zero fields choose all.
type OperationFilter struct {
	States    []fleet.OperationState
	Active    bool // only those that are not final
	Latest    bool // only those after which nothing was begun on their server, or nothing alike on their cluster
	Standing  bool // only those that still say something of it: not those that succeeded, but for a stay in the rescue system
	ServerID  string
	ClusterID string
	ParentID  string
	Kind      string
	Before    string // id of the last operation of the page before
	Limit     int    // 0: all
}

// Operations lists operations, newest first, without their steps.
func (s *Store) Operations(ctx context.Context, o OperationFilter) ([]fleet.Operation, error) {
	f := filter{}
	in(&f, "state", o.States)
	if o.Active {
		f.and("state NOT IN ('succeeded', 'failed', 'cancelled')")
	}

	if o.Standing {
		f.and("(state <> 'succeeded' OR kind = 'server.rescue')")
	}
	if o.Latest {
		f.and(nothingNewer)
	}

	for _, equal := range []struct{ column, value string }{
		{"server_id", o.ServerID}, {"cluster_id", o.ClusterID}, {"parent_id", o.ParentID}, {"kind", o.Kind},
	} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	if o.Before != "" {
		f.and("(created_at, id) < (SELECT created_at, id FROM operations WHERE id = $?)", o.Before)
	}
	where := f.where()
	all, err := list(ctx, s.reader, scanOperation,
		`SELECT `+operationColumns+` FROM operations`+where+` ORDER BY created_at DESC, id DESC`+f.page(o.Limit, 0), f.args...)
	return all, s.explain("list operations", err)
}

// OperationLog reads lines of an operation's log after a line's number, in order; limit 0: all.
func (s *Store) OperationLog(ctx context.Context, id string, after int64, limit int) ([]fleet.LogLine, error) {
	f := filter{}
	f.and("operation_id = $?", id)
	f.and("seq > $?", after)
	where := f.where()
	lines, err := list(ctx, s.reader, func(r row) (l fleet.LogLine, err error) {
		return l, r.Scan(&l.Seq, moment{&l.At}, &l.Step, &l.Level, &l.Text)
	}, `SELECT seq, at, step, level, text FROM operation_log`+where+` ORDER BY seq`+f.page(limit, 0), f.args...)
	return lines, s.explain("read the log of operation "+id, err)
}

// OperationCounts counts operations by state: what a page's badges show.
func (s *Store) OperationCounts(ctx context.Context) (map[fleet.OperationState]int, error) {
	type count struct {
		state fleet.OperationState
		n     int
	}
	all, err := list(ctx, s.reader, func(r row) (c count, err error) { return c, r.Scan(&c.state, &c.n) },
		`SELECT state, COUNT(*) FROM operations GROUP BY state`)
	counts := map[fleet.OperationState]int{}
	for _, c := range all {
		counts[c.state] = c.n
	}
	return counts, s.explain("count operations", err)
}

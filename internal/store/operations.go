package store

import (
	"context"
	"database/sql"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func operationInsertColumns(o *fleet.Operation) columns {
	return columns{
		{"id", &o.ID},
		{"kind", &o.Kind},
		{"server_id", &o.ServerID},
		{"cluster_id", &o.ClusterID},
		{"parent_id", &o.ParentID},
		{"actor", &o.Actor},
		{"state", &o.State},
		{"step", &o.Step},
		{"hint", &o.Hint},
		{"created_at", moment{&o.CreatedAt}},
		{"updated_at", moment{&o.UpdatedAt}},
	}
}

func operationColumns(o *fleet.Operation) columns {
	return append(operationInsertColumns(o), columns{
		{"waiting_for", &o.WaitingFor},
		{"wait_until", moment{&o.WaitUntil}},
		{"question", &o.Question.Text},
		{"asked", asked{&o.Question}},
		{"answer", &o.Answer},
		{"error", &o.Error},
		{"cause", cause{o}},
		{"done", &o.Done},
		{"total", &o.Total},
		{"unit", &o.Unit},
		{"outcome", &o.Outcome},
		{"finished_at", moment{&o.FinishedAt}},
	}...)
}

func stepColumns(p *fleet.OperationStep) columns {
	return columns{
		{"name", &p.Name},
		{"state", &p.State},
		{"attempts", &p.Attempts},
		{"started_at", moment{&p.StartedAt}},
		{"finished_at", moment{&p.FinishedAt}},
		{"error", &p.Error},
	}
}

func logColumns(l *fleet.LogLine) columns {
	return columns{
		{"seq", &l.Seq},
		{"at", moment{&l.At}},
		{"step", &l.Step},
		{"level", &l.Level},
		{"text", &l.Text},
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

// Operation reads one with its steps.
func (s *Store) Operation(ctx context.Context, id string) (fleet.Operation, error) {
	all, err := s.withSteps(ctx, `operations WHERE id = $1`, id)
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
	all, err := s.withSteps(ctx, `operations WHERE parent_id = $1 AND parent_id <> '' ORDER BY created_at, id`, id)
	return all, s.explain("list the children of operation "+id, err)
}

func (s *Store) withSteps(ctx context.Context, from string, args ...any) ([]fleet.Operation, error) {
	t, err := s.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer t.Rollback()
	all, err := selectAll(ctx, t, operationColumns, from, args...)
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
	return selectAll(ctx, q, stepColumns, `operation_steps WHERE operation_id = $1 ORDER BY position`, id)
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
	all, err := selectAll(ctx, s.reader, operationColumns, `operations`+where+` ORDER BY created_at DESC, id DESC`+f.page(o.Limit, 0), f.args...)
	return all, s.explain("list operations", err)
}

// OperationLog reads lines of an operation's log after a line's number, in order; limit 0: all.
func (s *Store) OperationLog(ctx context.Context, id string, after int64, limit int) ([]fleet.LogLine, error) {
	f := filter{}
	f.and("operation_id = $?", id)
	f.and("seq > $?", after)
	where := f.where()
	lines, err := selectAll(ctx, s.reader, logColumns, `operation_log`+where+` ORDER BY seq`+f.page(limit, 0), f.args...)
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

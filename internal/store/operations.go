package store

import (
	"context"
	"time"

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
		{"unreachable", jsonAdapter{&o.Unreachable}},
		{"losses", jsonAdapter{&o.Losses}},
		{"state", &o.State},
		{"step", &o.Step},
		{"hint", &o.Hint},
		{"created_at", timeAdapter{&o.CreatedAt}},
		{"updated_at", timeAdapter{&o.UpdatedAt}},
	}
}

func operationColumns(o *fleet.Operation) columns {
	return append(operationInsertColumns(o), columns{
		{"waiting_for", &o.WaitingFor},
		{"wait_until", timeAdapter{&o.WaitUntil}},
		{"question", &o.Question.Text},
		{"asked", questionScanner{&o.Question}},
		{"answer", &o.Answer},
		{"error", &o.Error},
		{"cause", causeScanner{o}},
		{"done", &o.Done},
		{"total", &o.Total},
		{"unit", &o.Unit},
		{"outcome", &o.Outcome},
		{"resumed_at", timeAdapter{&o.ResumedAt}},
		{"finished_at", timeAdapter{&o.FinishedAt}},
	}...)
}

func stepColumns(step *fleet.OperationStep) columns {
	return columns{
		{"name", &step.Name},
		{"state", &step.State},
		{"attempts", &step.Attempts},
		{"started_at", timeAdapter{&step.StartedAt}},
		{"finished_at", timeAdapter{&step.FinishedAt}},
		{"error", &step.Error},
		{"not_needed", &step.NotNeeded},
	}
}

func logColumns(l *fleet.LogLine) columns {
	return columns{
		{"seq", &l.Seq},
		{"at", timeAdapter{&l.At}},
		{"step", &l.Step},
		{"level", &l.Level},
		{"text", &l.Text},
	}
}

// questionScanner scans the structured form of a question, after its text. An older release writes only the text, so a
// structured form with a different text is stale and ignored.
type questionScanner struct{ q *fleet.Question }

// Scan implements sql.Scanner.
func (s questionScanner) Scan(v any) error {
	var q fleet.Question
	if err := (jsonAdapter{&q}).Scan(v); err != nil {
		return err
	}
	if q.Text != s.q.Text {
		q = fleet.Question{Text: s.q.Text, Title: s.q.Text}
	}
	*s.q = q
	return nil
}

// encodeQuestion returns the values for a question's two columns. Nil leaves them unchanged.
func encodeQuestion(q *fleet.Question) (plainText, structured *string) {
	if q == nil {
		return nil, nil
	}
	if q.Text == "" {
		return new(string), new(string)
	}
	c := *q
	c.Text = sanitize(c.Text)
	return &c.Text, new(mustJSON(c))
}

// storedCause is a cause together with the text of its error. An older release writes only the error, which makes the cause stale.
type storedCause struct {
	fleet.Cause
	ErrorText string `json:"Of"`
}

// causeScanner scans an operation's cause, after its error. It ignores a stale cause.
type causeScanner struct{ op *fleet.Operation }

// Scan implements sql.Scanner.
func (c causeScanner) Scan(v any) error {
	var stored storedCause
	if err := (jsonAdapter{&stored}).Scan(v); err != nil {
		return err
	}
	if c.op.Cause = (fleet.Cause{}); stored.ErrorText == c.op.Error {
		c.op.Cause = stored.Cause
	}
	return nil
}

// encodeCause returns the value for the cause column, which changes together with the error. Nil leaves it unchanged.
func encodeCause(c *workflow.Change) *string {
	switch {
	case c.Error == nil:
		return nil
	case c.Cause.Empty():
		return new(string)
	}
	return new(mustJSON(storedCause{c.Cause, sanitize(*c.Error)}))
}

// Operation returns an operation with its steps.
func (s *Store) Operation(ctx context.Context, id string) (fleet.Operation, error) {
	all, err := s.queryOperationsWithSteps(ctx, `operations WHERE id = $1`, id)
	return firstRow(all, s.wrapError("read operation "+id, err), notFoundError("operation", id))
}

// ChildOperations lists the operations whose parent is id, oldest first, with their steps.
func (s *Store) ChildOperations(ctx context.Context, id string) ([]fleet.Operation, error) {
	all, err := s.queryOperationsWithSteps(ctx, `operations WHERE parent_id = $1 AND parent_id <> '' ORDER BY created_at, id`, id)
	return all, s.wrapError("list the children of operation "+id, err)
}

func (s *Store) queryOperationsWithSteps(ctx context.Context, from string, args ...any) ([]fleet.Operation, error) {
	t, err := s.reader.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer t.Rollback()
	all, err := selectAll(ctx, t, operationColumns, from, args...)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if all[i].Steps, err = readSteps(ctx, t, all[i].ID); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func readSteps(ctx context.Context, q queryer, id string) ([]fleet.OperationStep, error) {
	return selectAll(ctx, q, stepColumns, `operation_steps WHERE operation_id = $1 ORDER BY position`, id)
}

func (s *Store) readOperationValues(ctx context.Context, q queryer, id string) (map[string][]byte, error) {
	type pair struct {
		name  string
		value []byte
	}
	all, err := queryAll(ctx, q, func(r row) (p pair, err error) {
		var key string
		if err := r.Scan(&key, &p.name, s.scanSealed(&p.value, "operation_values", "value", &key)); err != nil {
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

// OperationInput returns the JSON input that an operation was started with.
func (s *Store) OperationInput(ctx context.Context, id string) ([]byte, error) {
	r, err := s.readJournalRow(ctx, s.reader, id)
	return r.input, s.wrapError("read what operation "+id+" was started with", err)
}

// OperationInputs is like OperationInput for several operations. It returns the inputs by ID.
func (s *Store) OperationInputs(ctx context.Context, ids []string) (map[string][]byte, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	f := filter{}
	whereIDIn(&f, "id", ids)
	all, err := selectAll(ctx, s.reader, s.journalRowColumns, `operations`+f.where(), f.args...)
	inputs := make(map[string][]byte, len(all))
	for _, r := range all {
		inputs[r.op.ID] = r.input
	}
	return inputs, s.wrapError("read the inputs of operations", err)
}

// isLatestSQL matches an operation that is the newest on its server or, without a server, the newest of its kind on its cluster.
// It looks up the newest in an index for each operation. With NOT EXISTS, Postgres would compare each operation with all others.
// The newest counts also if it is hidden, because the server has moved to another cluster.
const isLatestSQL = `operations.id = CASE WHEN operations.server_id <> ''
	THEN (SELECT newest.id FROM "operations" newest WHERE newest.server_id = operations.server_id
		ORDER BY newest.created_at DESC, newest.id DESC LIMIT 1)
	ELSE (SELECT newest.id FROM "operations" newest WHERE newest.server_id = '' AND newest.cluster_id = operations.cluster_id AND newest.kind = operations.kind
		ORDER BY newest.created_at DESC, newest.id DESC LIMIT 1) END`

// OperationFilter selects operations. Zero fields match everything.
type OperationFilter struct {
	States        []fleet.OperationState
	Active        bool // only operations that are not final
	Latest        bool // only the newest on its server, or of its kind on its cluster; see also endedByDestroySQL
	StillRelevant bool // skip operations that succeeded, except boots into the rescue system
	TopLevel      bool // skip operations that are part of another
	WholeCluster  bool // skip operations on a single server
	ServerID      string
	ClusterID     string
	ParentID      string
	Kind          string
	FinishedSince time.Time
	CreatedBefore time.Time
	Before        string // ID of the last operation of the previous page
	Limit         int    // 0: all
}

// Operations lists operations, newest first, without their steps.
func (s *Store) Operations(ctx context.Context, o OperationFilter) ([]fleet.Operation, error) {
	f := filter{}
	whereIn(&f, "state", o.States)
	if o.Active {
		f.and("state NOT IN ('succeeded', 'failed', 'cancelled')")
	}

	if o.StillRelevant {
		f.and("(state <> 'succeeded' OR kind = 'server.rescue')")
	}
	if o.Latest {
		f.and(isLatestSQL)
		f.and("NOT (" + endedByDestroySQL + ")")
	}
	if o.TopLevel {
		f.and("parent_id = ''")
	}
	if o.WholeCluster {
		f.and("server_id = ''")
	}

	for _, equal := range []struct{ column, value string }{
		{"server_id", o.ServerID}, {"cluster_id", o.ClusterID}, {"parent_id", o.ParentID}, {"kind", o.Kind},
	} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	if !o.FinishedSince.IsZero() {
		f.and("finished_at >= $?", toMicros(o.FinishedSince))
	}
	if !o.CreatedBefore.IsZero() {
		f.and("created_at < $?", toMicros(o.CreatedBefore))
	}
	if o.Before != "" {
		f.and("(created_at, id) < (SELECT created_at, id FROM operations WHERE id = $?)", o.Before)
	}
	where := f.where()
	all, err := selectAll(ctx, s.reader, operationColumns, `operations`+where+` ORDER BY created_at DESC, id DESC`+f.limitOffset(o.Limit, 0), f.args...)
	return all, s.wrapError("list operations", err)
}

// OperationLog returns an operation's log lines after afterSeq, in order. A limit of 0 means all.
func (s *Store) OperationLog(ctx context.Context, id string, afterSeq int64, limit int) ([]fleet.LogLine, error) {
	f := filter{}
	f.and("operation_id = $?", id)
	f.and("seq > $?", afterSeq)
	where := f.where()
	lines, err := selectAll(ctx, s.reader, logColumns, `operation_log`+where+` ORDER BY seq`+f.limitOffset(limit, 0), f.args...)
	return lines, s.wrapError("read the log of operation "+id, err)
}

// OperationCounts counts operations by state.
func (s *Store) OperationCounts(ctx context.Context) (map[fleet.OperationState]int, error) {
	type count struct {
		state fleet.OperationState
		n     int
	}
	all, err := queryAll(ctx, s.reader, func(r row) (c count, err error) {
		err = r.Scan(&c.state, &c.n)
		return c, err
	}, `SELECT state, COUNT(*) FROM operations GROUP BY state`)
	counts := map[fleet.OperationState]int{}
	for _, c := range all {
		counts[c.state] = c.n
	}
	return counts, s.wrapError("count operations", err)
}

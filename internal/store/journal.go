package store

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// CreateOperation inserts a pending operation. If the server or cluster already has an active one, a fleet.Conflict error names it.
func (s *Store) CreateOperation(ctx context.Context, op fleet.Operation, input []byte) error {
	action := "create operation " + op.Kind
	if op.ID == "" || op.Kind == "" {
		return fleet.Errorf(fleet.Internal, "%s: id and kind are required", action)
	}
	if op.CreatedAt.IsZero() {
		op.CreatedAt = s.now()
	}
	op.State, op.UpdatedAt = fleet.Pending, op.CreatedAt
	cols := append(operationInsertColumns(&op), s.secretColumn("operations", "input", &op.ID, &input))
	cols = append(cols, callerColumns(ctx)...)
	err := s.write(ctx, action, func(t *tx) error {
		if err := t.insert(ctx, "operations", cols); err != nil {
			return err
		}
		if err := t.recordRequester(ctx, op); err != nil {
			return err
		}
		t.markChanged("operations", op.ID)
		return writeSteps(ctx, t, op.ID, op.Steps)
	})
	return s.wrapBusyError(ctx, op, err)
}

// wrapBusyError turns a unique violation into a Conflict that names the active operation. Other errors pass through.
func (s *Store) wrapBusyError(ctx context.Context, op fleet.Operation, err error) error {
	if !isUniqueViolation(err) {
		return err
	}
	other, found, findErr := s.findConflictingOperation(ctx, op)
	switch {
	case findErr != nil:
		return findErr
	case !found:
		return fleet.Errorf(fleet.Conflict, "operation %s already exists, or a conflicting one just finished", op.ID).
			WithHint("try again")
	case op.ServerID != "":
		return fleet.Errorf(fleet.Conflict, "server %s is busy with %s (operation %s, %s)", displayName(ctx, s.writer, "servers", op.ServerID), other.Kind, other.ID, other.State).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", other.ID))
	}
	return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s (operation %s, %s)", displayName(ctx, s.writer, "clusters", op.ClusterID), other.Kind, other.ID, other.State).
		WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", other.ID))
}

// displayName returns the name of a server or cluster, or its ID if the record is gone.
func displayName(ctx context.Context, q queryer, table, id string) string {
	var name string
	if err := q.QueryRowContext(ctx, `SELECT name FROM `+table+` WHERE id = $1`, id).Scan(&name); err != nil {
		return id
	}
	return name
}

func (s *Store) findConflictingOperation(ctx context.Context, op fleet.Operation) (fleet.Operation, bool, error) {
	f := sameTargetFilter(op)
	f.and("state NOT IN ('succeeded', 'failed', 'cancelled')")
	all, err := selectAll(ctx, s.writer, operationColumns, `operations`+f.where()+` ORDER BY created_at, id`, f.args...)
	if err != nil || len(all) == 0 {
		return fleet.Operation{}, false, s.wrapError("look up the active operation", err)
	}
	return all[0], true, nil
}

// sameTargetFilter matches the other operations on op's server or, if it has none, of the same kind on its cluster.
func sameTargetFilter(op fleet.Operation) filter {
	f := filter{}
	f.and("id <> $?", op.ID)
	f.and("server_id = $?", op.ServerID)
	if op.ServerID == "" {
		f.and("cluster_id = $?", op.ClusterID)
		f.and("kind = $?", op.Kind)
	}
	return f
}

// isCancelledStepRunning reports whether a cancelled operation may still be running a step on the target that op is about to start on.
func isCancelledStepRunning(ctx context.Context, q queryer, op fleet.Operation, dbNow time.Time) (running bool, err error) {
	if op.State != fleet.Pending || op.ServerID+op.ClusterID == "" {
		return false, nil
	}
	f := sameTargetFilter(op)
	f.and("state = 'cancelled' AND lease_until > $?", toMicros(dbNow))
	f.and("lease_until < $?", toMicros(dbNow.Add(maxLease)))
	err = q.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM operations`+f.where()+`)`, f.args...).Scan(&running)
	return running, err
}

// journalRow is an operation together with its input and claim.
type journalRow struct {
	op         fleet.Operation
	input      []byte
	revision   int64
	holder     string
	leaseUntil time.Time
}

// maxLease is longer than any lease that an engine takes. A lease that ends later was written before the clock was set back; see
// shortenLease.
const maxLease = time.Hour / 2

// isDue reports whether the operation may be claimed. Leases are compared with dbNow. While a lease holds, a step is running,
// even if a person has stopped the operation.
func (r journalRow) isDue(now, dbNow time.Time) bool {
	if r.leaseUntil.After(dbNow) {
		return false
	}
	switch r.op.State {
	case fleet.Pending, fleet.Running:
		return true
	case fleet.Waiting:
		return !r.op.WaitUntil.After(now) || r.op.UpdatedAt.After(now.Add(fleet.MaxClockSkew))
	default:
		return false
	}
}

// toDBClock converts a local time to the clock that leases are compared by. That is Postgres' clock, because the clocks of
// replicas differ. With SQLite there is only one process.
func (s *Store) toDBClock(ctx context.Context, q queryer, at time.Time) (time.Time, error) {
	if s.pool == nil {
		return at, nil
	}
	localNow, dbNow := s.now(), time.Time{}
	err := q.QueryRowContext(ctx, `SELECT (EXTRACT(EPOCH FROM clock_timestamp()) * 1000000)::bigint`).Scan(timeAdapter{&dbNow})
	return at.Add(dbNow.Sub(localNow)), err
}

// ClaimOperation claims an operation for one slice, or returns workflow.ErrNotDue. TakenOver is set if the previous slice ended
// without releasing its lease.
func (s *Store) ClaimOperation(ctx context.Context, id, holder string, now time.Time, lease time.Duration) (workflow.Claim, error) {
	var c workflow.Claim
	err := s.write(ctx, "claim operation "+id, func(t *tx) error {
		r, err := s.readJournalRow(ctx, t, id)
		if err != nil {
			return err
		}
		dbNow, err := s.toDBClock(ctx, t, now)
		if err != nil {
			return err
		}
		if r.leaseUntil.After(dbNow.Add(lease + fleet.MaxClockSkew)) {
			return s.shortenLease(ctx, t, r, dbNow.Add(lease))
		}
		if !r.isDue(now, dbNow) {
			return workflow.ErrNotDue
		}
		if busy, err := isCancelledStepRunning(ctx, t, r.op, dbNow); busy || err != nil {
			return cmp.Or(err, workflow.ErrNotDue)
		}
		updated, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE operations SET state = 'running', revision = revision + 1, holder = $1, lease_until = $2, updated_at = $3
			WHERE id = $4 AND revision = $5 AND state = $6 AND lease_until = $7`,
			holder, toMicros(dbNow.Add(lease)), toMicros(now), id, r.revision, r.op.State, toMicros(r.leaseUntil)))
		if err != nil {
			return err
		}
		if updated == 0 {
			return workflow.ErrNotDue // another replica was faster
		}
		c = workflow.Claim{
			Operation: r.op, Input: r.input, Revision: r.revision + 1,
			TakenOver: r.op.State == fleet.Running && r.holder != "",
		}
		c.Operation.State = fleet.Running
		c.Operation.UpdatedAt = now.UTC()
		if c.Operation.Steps, err = readSteps(ctx, t, id); err != nil {
			return err
		}
		c.Values, err = s.readOperationValues(ctx, t, id)
		t.markChanged("operations", id)
		return err
	})
	if err == nil && c.Revision == 0 {
		err = workflow.ErrNotDue // only its lease was shortened
	}

	return c, err
}

// shortenLease caps a lease that was written before the clock was set back. Its holder is either dead or will be done within one
// full lease.
func (s *Store) shortenLease(ctx context.Context, t *tx, r journalRow, until time.Time) error {
	_, err := t.ExecContext(ctx, `UPDATE operations SET lease_until = $1 WHERE id = $2 AND revision = $3 AND lease_until = $4`,
		toMicros(until), r.op.ID, r.revision, toMicros(r.leaseUntil))
	return err
}

// readJournalRow reads an operation without its steps.
func (s *Store) readJournalRow(ctx context.Context, q queryer, id string) (journalRow, error) {
	all, err := selectAll(ctx, q, s.journalRowColumns, `operations WHERE id = $1`, id)
	return firstRow(all, err, notFoundError("operation", id))
}

func (s *Store) journalRowColumns(r *journalRow) columns {
	return append(operationColumns(&r.op), columns{
		s.secretColumn("operations", "input", &r.op.ID, &r.input),
		{"revision", &r.revision},
		{"holder", &r.holder},
		{"lease_until", timeAdapter{&r.leaseUntil}},
	}...)
}

// WriteOperation stores the result of a slice. It returns workflow.ErrFenced if the revision is no longer the claim's.
func (s *Store) WriteOperation(ctx context.Context, id string, revision int64, change workflow.Change) error {
	return s.write(ctx, "write operation "+id, func(t *tx) error {
		change := change
		if change.Lease != nil {
			until, err := s.toDBClock(ctx, t, *change.Lease)
			if err != nil {
				return err
			}
			change.Lease = &until
		}
		seq, ok, err := s.updateOperationRow(ctx, t, id, revision, change)
		if err != nil {
			return err
		}
		if !ok {
			return s.fencedError(ctx, t, id)
		}
		return s.writeOperationDetails(ctx, t, id, seq, change)
	})
}

// CheckRevision returns workflow.ErrFenced if the revision is no longer the claim's.
func (s *Store) CheckRevision(ctx context.Context, id string, revision int64) error {
	var current int64
	err := s.reader.QueryRowContext(ctx, `SELECT revision FROM operations WHERE id = $1`, id).Scan(&current)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return notFoundError("operation", id)
	case err == nil && current != revision:
		return workflow.ErrFenced
	}
	return s.wrapError("check operation "+id, err)
}

// fencedError returns workflow.ErrFenced, or NotFound if the operation does not exist.
func (s *Store) fencedError(ctx context.Context, t *tx, id string) error {
	if _, err := s.readJournalRow(ctx, t, id); err != nil {
		return err
	}
	return workflow.ErrFenced
}

// updateOperationRow applies c if the operation still has the revision, and returns the number of its last log line.
func (s *Store) updateOperationRow(ctx context.Context, t *tx, id string, revision int64, c workflow.Change) (seq int64, ok bool, err error) {
	question, structured := encodeQuestion(c.Question)
	cols := columns{
		columnIfSet("state", nullIfEmpty(string(c.State))),
		columnIfSet("step", c.Step),
		columnIfSet("waiting_for", c.WaitingFor),
		columnIfSet("wait_until", toMicrosPtr(c.WaitUntil)),
		columnIfSet("question", question),
		columnIfSet("asked", structured),
		columnIfSet("answer", c.Answer),
		columnIfSet("error", c.Error),
		columnIfSet("hint", c.Hint),
		columnIfSet("cause", encodeCause(&c)),
		columnIfSet("done", c.Done),
		columnIfSet("total", c.Total),
		columnIfSet("unit", c.Unit),
		columnIfSet("outcome", c.Outcome),
		columnIfSet("finished_at", toMicrosPtr(c.Finished)),
		{"log_seq", expr("log_seq + $?", len(c.Log))},
		{"updated_at", toMicros(s.now())},
	}
	if c.Release {
		cols = append(cols, column{"holder", ""}, column{"lease_until", 0})
	} else {
		cols = append(cols, columnIfSet("lease_until", toMicrosPtr(c.Lease)))
	}

	update, args := cols.updateWhere("operations", "id = $? AND revision = $?", id, revision)
	err = t.QueryRowContext(ctx, update+` RETURNING log_seq`, args...).Scan(&seq)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, false, nil
	}
	t.markChanged("operations", id)

	return seq, err == nil, err
}

// writeOperationDetails writes the steps, log lines and values of c. seq is the number of the last new log line.
func (s *Store) writeOperationDetails(ctx context.Context, t *tx, id string, seq int64, c workflow.Change) error {
	if err := writeSteps(ctx, t, id, c.Steps); err != nil {
		return err
	}
	for position, name := range c.StepOrder {
		if _, err := t.ExecContext(ctx, `UPDATE operation_steps SET position = $3 WHERE operation_id = $1 AND name = $2`, id, name, position); err != nil {
			return err
		}
	}
	for i, line := range c.Log {
		line.Seq = seq - int64(len(c.Log)-1-i)
		if err := t.insert(ctx, "operation_log", append(logColumns(&line), column{"operation_id", id})); err != nil {
			return err
		}
	}
	for name, value := range c.Values {
		if err := s.writeOperationValue(ctx, t, id, name, value); err != nil {
			return err
		}
	}
	if c.State.IsFinal() {
		return s.auditOutcome(ctx, t, id)
	}
	return nil
}

func (s *Store) writeOperationValue(ctx context.Context, t *tx, id, name string, value []byte) error {
	if value == nil {
		_, err := t.ExecContext(ctx, `DELETE FROM operation_values WHERE operation_id = $1 AND name = $2`, id, name)
		return err
	}
	_, err := t.ExecContext(ctx, `
		INSERT INTO operation_values (operation_id, name, value) VALUES ($1, $2, $3)
		ON CONFLICT (operation_id, name) DO UPDATE SET value = excluded.value`,
		id, name, s.seal(value, "operation_values", "value", id+"/"+name))
	return err
}

// writeSteps upserts steps by name. They keep the order in which they were first written.
func writeSteps(ctx context.Context, t *tx, id string, all []fleet.OperationStep) error {
	for _, step := range all {
		fixed := columns{
			{"operation_id", id},
			{"position", expr("(SELECT COUNT(*) FROM operation_steps WHERE operation_id = $?)", id)},
		}
		if err := t.upsert(ctx, "operation_steps", "operation_id, name", fixed, stepColumns(&step)); err != nil {
			return err
		}
	}
	return nil
}

// UpdateAndFence applies change to the current record, and fences a running slice. change runs inside the transaction,
// possibly more than once, and must not call the store. As in CreateOperation, the error is fleet.Conflict if it reactivates an
// operation whose target now has another one.
func (s *Store) UpdateAndFence(ctx context.Context, id string, change func(fleet.Operation) (workflow.Change, error)) error {
	var op fleet.Operation
	err := s.write(ctx, "change operation "+id, func(t *tx) error {
		// Lock the row first, so that on Postgres the record read next stays current until the commit.
		n, err := rowsAffected(t.ExecContext(ctx, `
			UPDATE operations SET revision = revision + 1 WHERE id = $1`, id))
		if err != nil {
			return err
		}
		if n == 0 {
			return notFoundError("operation", id)
		}
		r, err := s.readJournalRow(ctx, t, id)
		if err != nil {
			return err
		}
		if r.op.Steps, err = readSteps(ctx, t, id); err != nil {
			return err
		}
		op = r.op
		c, err := change(op)
		if err != nil {
			return err
		}
		seq, _, err := s.updateOperationRow(ctx, t, id, r.revision, c)
		if err != nil {
			return err
		}
		if c.State == fleet.Pending && (op.State.IsFinal() || op.State == fleet.Asking) {
			resumed := columns{{"resumed_at", toMicros(s.now())}}
			if c.Answer != nil { // a retry or an answer, unlike an approval, is the caller's own wish
				resumed = append(resumed, callerColumns(ctx)...)
			}
			if _, err := t.update(ctx, "operations", id, resumed); err != nil {
				return err
			}
		}
		if err := t.recordApproval(ctx, id); err != nil {
			return err
		}
		for _, e := range c.Events {
			if err := s.addEvent(ctx, t, &e); err != nil {
				return err
			}
		}
		return s.writeOperationDetails(ctx, t, id, seq, c)
	})

	return s.wrapBusyError(ctx, op, err)
}

// DueOperations lists the ids of operations that could be claimed now, oldest first.
func (s *Store) DueOperations(ctx context.Context, now time.Time, limit int) ([]string, error) {
	dbNow, err := s.toDBClock(ctx, s.reader, now)
	if err != nil {
		return nil, s.wrapError("list due operations", err)
	}
	ids, err := queryAll(ctx, s.reader, scanText, `
		SELECT id FROM operations
		WHERE state IN ('pending', 'waiting', 'running')
		  AND (state <> 'waiting' OR wait_until <= $1 OR updated_at > $3) AND (lease_until <= $4 OR lease_until > $5)
		ORDER BY created_at, id LIMIT $2`, toMicros(now), limit, toMicros(now.Add(fleet.MaxClockSkew)), toMicros(dbNow), toMicros(dbNow.Add(maxLease)))
	return ids, s.wrapError("list due operations", err)
}

// ReleaseLeases ends the leases of a holder whose process is certainly dead. It keeps the holder's name, so that the next claim
// knows that a step was interrupted.
func (s *Store) ReleaseLeases(ctx context.Context, holder string) error {
	return s.write(ctx, "release the operations of "+holder, func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			UPDATE operations SET lease_until = 0 WHERE holder = $1 AND lease_until <> 0`, holder)
		return err
	})
}

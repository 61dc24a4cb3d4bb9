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

// CreateOperation writes a pending operation; fleet.Conflict names the active one that has the server (or the
// cluster) already.
func (s *Store) CreateOperation(ctx context.Context, op fleet.Operation, input []byte) error {
	doing := "create operation " + op.Kind
	if op.ID == "" || op.Kind == "" {
		return fleet.Errorf(fleet.Internal, "%s: it needs an id and a kind", doing)
	}
	if op.CreatedAt.IsZero() {
		op.CreatedAt = s.now()
	}
	op.State, op.UpdatedAt = fleet.Pending, op.CreatedAt
	cols := append(operationInsertColumns(&op), s.secretColumn("operations", "input", &op.ID, &input))
	err := s.write(ctx, doing, func(t *tx) error {
		if err := t.insert(ctx, "operations", cols); err != nil {
			return err
		}
		t.changed("operations", op.ID)
		return writeSteps(ctx, t, op.ID, op.Steps)
	})
	return s.busy(ctx, op, err)
}

// busy turns the refusal of a unique index into a Conflict that names the active operation.
func (s *Store) busy(ctx context.Context, op fleet.Operation, err error) error {
	if !duplicate(err) {
		return err
	}
	other, found, lookErr := s.active(ctx, op)
	switch {
	case lookErr != nil:
		return lookErr
	case !found:
		return fleet.Errorf(fleet.Conflict, "operation %s exists already, or the one in its way ended this moment", op.ID).
			WithHint("try again")
	case op.ServerID != "":
		return fleet.Errorf(fleet.Conflict, "server %s is busy with %s (operation %s, %s)", called(ctx, s.writer, "servers", op.ServerID), other.Kind, other.ID, other.State).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", other.ID))
	}
	return fleet.Errorf(fleet.Conflict, "cluster %s is busy with %s (operation %s, %s)", called(ctx, s.writer, "clusters", op.ClusterID), other.Kind, other.ID, other.State).
		WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", other.ID))
}

// called is the name of a server or cluster, as people know it; its id if it has none any more.
func called(ctx context.Context, q queryer, table, id string) string {
	var name string
	if err := q.QueryRowContext(ctx, `SELECT name FROM `+table+` WHERE id = $1`, id).Scan(&name); err != nil {
		return id
	}
	return name
}

func (s *Store) active(ctx context.Context, op fleet.Operation) (fleet.Operation, bool, error) {
	f := besides(op)
	f.and("state NOT IN ('succeeded', 'failed', 'cancelled')")
	all, err := selectAll(ctx, s.writer, operationColumns, `operations`+f.where()+` ORDER BY created_at, id`, f.args...)
	if err != nil || len(all) == 0 {
		return fleet.Operation{}, false, s.explain("look for the active operation", err)
	}
	return all[0], true, nil
}

// besides chooses the other operations on the server of one, or those alike on its cluster.
func besides(op fleet.Operation) filter {
	f := filter{}
	f.and("id <> $?", op.ID)
	f.and("server_id = $?", op.ServerID)
	if op.ServerID == "" {
		f.and("cluster_id = $?", op.ClusterID)
		f.and("kind = $?", op.Kind)
	}
	return f
}

// stopping says whether a step of an operation that was cancelled may still be at work where another one is about to begin.
func stopping(ctx context.Context, q queryer, op fleet.Operation, shared time.Time) (is bool, err error) {
	if op.State != fleet.Pending || op.ServerID+op.ClusterID == "" {
		return false, nil
	}
	f := besides(op)
	f.and("state = 'cancelled' AND lease_until > $?", micros(shared))
	f.and("lease_until < $?", micros(shared.Add(longestLease)))
	return is, q.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM operations`+f.where()+`)`, f.args...).Scan(&is)
}

// held is what the journal knows of an operation beside its record.
type held struct {
	op       fleet.Operation
	input    []byte
	revision int64
	holder   string
	lease    time.Time
}

// skew is how far clocks of replicas may be apart. What was written later than that from now was written before the clock was
// set back: its wait would last too long, and one look too many does no harm.
const skew = 5 * time.Minute

// longestLease is more than any engine takes. What ends later was written before the clock was set back: see cutLease.
const longestLease = time.Hour / 2

// due says whether the operation may be claimed now, and by the shared clock. While a lease holds somebody is in a step, also when a person has
// stopped it.
func (h held) due(now, shared time.Time) bool {
	if h.lease.After(shared) {
		return false
	}
	switch h.op.State {
	case fleet.Pending, fleet.Running:
		return true
	case fleet.Waiting:
		return !h.op.WaitUntil.After(now) || h.op.UpdatedAt.After(now.Add(skew))
	default:
		return false
	}
}

// shared is a moment by the clock that leases are compared by: that of Postgres, for those of replicas differ. With SQLite there is one program.
func (s *Store) shared(ctx context.Context, q queryer, at time.Time) (time.Time, error) {
	if s.pool == nil {
		return at, nil
	}
	ours, theirs := s.now(), time.Time{}
	err := q.QueryRowContext(ctx, `SELECT (EXTRACT(EPOCH FROM clock_timestamp()) * 1000000)::bigint`).Scan(moment{&theirs})
	return at.Add(theirs.Sub(ours)), err
}

// ClaimOperation takes an operation for one slice, or says workflow.ErrNotDue. A slice that released its lease
// while running ended properly; TakenOver says that one did not.
func (s *Store) ClaimOperation(ctx context.Context, id, holder string, now time.Time, lease time.Duration) (workflow.Claim, error) {
	var c workflow.Claim
	err := s.write(ctx, "claim operation "+id, func(t *tx) error {
		h, err := s.held(ctx, t, id)
		if err != nil {
			return err
		}
		shared, err := s.shared(ctx, t, now)
		if err != nil {
			return err
		}
		if h.lease.After(shared.Add(lease + skew)) {
			return s.cutLease(ctx, t, h, shared.Add(lease))
		}
		if !h.due(now, shared) {
			return workflow.ErrNotDue
		}
		if busy, err := stopping(ctx, t, h.op, shared); busy || err != nil {
			return cmp.Or(err, workflow.ErrNotDue)
		}
		taken, err := affected(t.ExecContext(ctx, `
			UPDATE operations SET state = 'running', revision = revision + 1, holder = $1, lease_until = $2, updated_at = $3
			WHERE id = $4 AND revision = $5 AND state = $6 AND lease_until = $7`,
			holder, micros(shared.Add(lease)), micros(now), id, h.revision, h.op.State, micros(h.lease)))
		if err != nil {
			return err
		}
		if taken == 0 {
			return workflow.ErrNotDue // somebody was faster
		}
		c = workflow.Claim{
			Operation: h.op, Input: h.input, Revision: h.revision + 1,
			TakenOver: h.op.State == fleet.Running && h.holder != "",
		}
		c.Operation.State = fleet.Running
		c.Operation.UpdatedAt = now.UTC()
		if c.Operation.Steps, err = steps(ctx, t, id); err != nil {
			return err
		}
		c.Values, err = s.values(ctx, t, id)
		t.changed("operations", id)
		return err
	})
	if err == nil && c.Revision == 0 {
		err = workflow.ErrNotDue // only its lease was cut
	}

	return c, err
}

// cutLease ends a lease when the longest that can be does: it was written before the clock was set back, and its holder may
// be dead, or at work for no longer than that.
func (s *Store) cutLease(ctx context.Context, t *tx, h held, until time.Time) error {
	_, err := t.ExecContext(ctx, `UPDATE operations SET lease_until = $1 WHERE id = $2 AND revision = $3 AND lease_until = $4`,
		micros(until), h.op.ID, h.revision, micros(h.lease))
	return err
}

// held reads an operation inside a transaction, without its steps.
func (s *Store) held(ctx context.Context, q queryer, id string) (held, error) {
	all, err := selectAll(ctx, q, s.heldColumns, `operations WHERE id = $1`, id)
	if err != nil {
		return held{}, err
	}
	if len(all) == 0 {
		return held{}, missing("operation", id)
	}
	return all[0], nil
}

func (s *Store) heldColumns(h *held) columns {
	return append(operationColumns(&h.op), columns{
		s.secretColumn("operations", "input", &h.op.ID, &h.input),
		{"revision", &h.revision},
		{"holder", &h.holder},
		{"lease_until", moment{&h.lease}},
	}...)
}

// WriteOperation writes what a slice did, if the revision is still the claim's; workflow.ErrFenced otherwise.
func (s *Store) WriteOperation(ctx context.Context, id string, revision int64, change workflow.Change) error {
	return s.write(ctx, "write operation "+id, func(t *tx) error {
		change := change
		if change.Lease != nil {
			until, err := s.shared(ctx, t, *change.Lease)
			if err != nil {
				return err
			}
			change.Lease = &until
		}
		seq, ok, err := s.update(ctx, t, id, revision, change)
		if err != nil {
			return err
		}
		if !ok {
			return s.fenced(ctx, t, id)
		}
		return s.append(ctx, t, id, seq, change)
	})
}

// CheckOperation says workflow.ErrFenced if the revision is not the claim's any more.
func (s *Store) CheckOperation(ctx context.Context, id string, revision int64) error {
	var now int64
	err := s.reader.QueryRowContext(ctx, `SELECT revision FROM operations WHERE id = $1`, id).Scan(&now)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return missing("operation", id)
	case err == nil && now != revision:
		return workflow.ErrFenced
	}
	return s.explain("look at operation "+id, err)
}

// fenced tells an operation that moved on from one that does not exist.
func (s *Store) fenced(ctx context.Context, t *tx, id string) error {
	if _, err := s.held(ctx, t, id); err != nil {
		return err
	}
	return workflow.ErrFenced
}

// update changes the operation's own row if it has the revision, and gives the number of its last log line.
func (s *Store) update(ctx context.Context, t *tx, id string, revision int64, c workflow.Change) (seq int64, ok bool, err error) {
	question, facts := questionRefs(c.Question)
	cols := columns{
		ifSet("state", ref(string(c.State))),
		ifSet("step", c.Step),
		ifSet("waiting_for", c.WaitingFor),
		ifSet("wait_until", microsRef(c.WaitUntil)),
		ifSet("question", question),
		ifSet("asked", facts),
		ifSet("answer", c.Answer),
		ifSet("error", c.Error),
		ifSet("hint", c.Hint),
		ifSet("cause", causeRef(&c)),
		ifSet("done", c.Done),
		ifSet("total", c.Total),
		ifSet("unit", c.Unit),
		ifSet("outcome", c.Outcome),
		ifSet("finished_at", microsRef(c.Finished)),
		{"log_seq", expr("log_seq + $?", len(c.Log))},
		{"updated_at", micros(s.now())},
	}
	if c.Release {
		cols = append(cols, column{"holder", ""}, column{"lease_until", 0})
	} else {
		cols = append(cols, ifSet("lease_until", microsRef(c.Lease)))
	}

	update, args := cols.updateWhere("operations", "id = $? AND revision = $?", id, revision)
	err = t.QueryRowContext(ctx, update+` RETURNING log_seq`, args...).Scan(&seq)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, false, nil
	}
	t.changed("operations", id)

	return seq, err == nil, err
}

// append writes what belongs to an operation beside its row; seq is the number of the last of the new log lines.
func (s *Store) append(ctx context.Context, t *tx, id string, seq int64, c workflow.Change) error {
	if err := writeSteps(ctx, t, id, c.Steps); err != nil {
		return err
	}
	for i, line := range c.Log {
		line.Seq = seq - int64(len(c.Log)-1-i)
		if err := t.insert(ctx, "operation_log", append(logColumns(&line), column{"operation_id", id})); err != nil {
			return err
		}
	}
	for name, value := range c.Values {
		if err := s.writeValue(ctx, t, id, name, value); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) writeValue(ctx context.Context, t *tx, id, name string, value []byte) error {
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

// writeSteps upserts steps by name; their order is the one they were first seen in.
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

// RequestOperation runs change against the current record, and fences a running slice. change runs inside the
// transaction, perhaps more than once, and must not call the store. fleet.Conflict as in CreateOperation when it
// makes an operation active again and another one has taken its place.
func (s *Store) RequestOperation(ctx context.Context, id string, change func(fleet.Operation) (workflow.Change, error)) error {
	var op fleet.Operation
	err := s.write(ctx, "change operation "+id, func(t *tx) error {
		// The row is locked first: on Postgres the record read next stays current until the commit.
		n, err := affected(t.ExecContext(ctx, `
			UPDATE operations SET revision = revision + 1 WHERE id = $1`, id))
		if err != nil {
			return err
		}
		if n == 0 {
			return missing("operation", id)
		}
		h, err := s.held(ctx, t, id)
		if err != nil {
			return err
		}
		if h.op.Steps, err = steps(ctx, t, id); err != nil {
			return err
		}
		op = h.op
		c, err := change(op)
		if err != nil {
			return err
		}
		seq, _, err := s.update(ctx, t, id, h.revision, c)
		if err != nil {
			return err
		}
		return s.append(ctx, t, id, seq, c)
	})

	return s.busy(ctx, op, err)
}

// DueOperations lists the ids of operations that could be claimed now, oldest first.
func (s *Store) DueOperations(ctx context.Context, now time.Time, limit int) ([]string, error) {
	shared, err := s.shared(ctx, s.reader, now)
	if err != nil {
		return nil, s.explain("list due operations", err)
	}
	ids, err := list(ctx, s.reader, scanName, `
		SELECT id FROM operations
		WHERE state IN ('pending', 'waiting', 'running')
		  AND (state <> 'waiting' OR wait_until <= $1 OR updated_at > $3) AND (lease_until <= $4 OR lease_until > $5)
		ORDER BY created_at, id LIMIT $2`, micros(now), limit, micros(now.Add(skew)), micros(shared), micros(shared.Add(longestLease)))
	return ids, s.explain("list due operations", err)
}

// ReleaseLeases ends the leases of a holder whose process is certainly dead. The holder stays written, so that
// the next claim knows that a step was interrupted.
func (s *Store) ReleaseLeases(ctx context.Context, holder string) error {
	return s.write(ctx, "release the operations of "+holder, func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			UPDATE operations SET lease_until = 0 WHERE holder = $1 AND lease_until <> 0`, holder)
		return err
	})
}

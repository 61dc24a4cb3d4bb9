package workflow

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Request describes an operation to start.
type Request struct {
	Kind      string
	ServerID  string // the server that it locks, or ""
	ClusterID string // the cluster it belongs to, or ""
	ParentID  string // or ""
	Key       string // for Run.StartChild: identifies the child within its parent
	Actor     string // the requester
	Input     any    // stored as JSON; must hold no secrets
	FirstStep string // if set, a replica that does not know this step leaves the operation to the others

	Unreachable, Losses []string // see fleet.Operation
}

// Enqueue stores an operation and schedules it to start at once, on any replica. If the server is busy, it returns a
// fleet.Conflict that names the active operation.
func (e *Engine) Enqueue(ctx context.Context, req Request) (fleet.Operation, error) {
	return e.enqueue(ctx, fleet.NewID(), req)
}

func (e *Engine) enqueue(ctx context.Context, id string, req Request) (fleet.Operation, error) {
	if _, ok := e.kinds[req.Kind]; !ok {
		return fleet.Operation{}, fleet.Errorf(fleet.Invalid, "unknown operation kind %q", req.Kind)
	}
	input, err := json.Marshal(req.Input)
	if err != nil {
		return fleet.Operation{}, fmt.Errorf("input of operation %s: %w", req.Kind, err)
	}
	now := e.now()
	op := fleet.Operation{
		ID: id, Kind: req.Kind, ServerID: req.ServerID, ClusterID: req.ClusterID, ParentID: req.ParentID, Actor: req.Actor,
		State: fleet.Pending, Step: req.FirstStep, CreatedAt: now, UpdatedAt: now, Unreachable: req.Unreachable,
		Losses: req.Losses,
	}
	if err := e.journal.CreateOperation(ctx, op, input); err != nil {
		return fleet.Operation{}, err
	}
	e.scheduleCheck(ctx, id)
	return op, nil
}

// childID is deterministic, so that a step that starts a child and then crashes does not start a second one.
func childID(parent, key string) string {
	sum := sha256.Sum256([]byte(parent + "\x00" + key))
	return strings.ToLower(base32.HexEncoding.EncodeToString(sum[:])[:20])
}

// Cancel stops an operation. A running step is stopped within a second, on any replica. If the kind has OnCancel, the operation
// waits for that clean-up before it becomes cancelled. Its children continue unless OnCancel cancels them.
func (e *Engine) Cancel(ctx context.Context, id, actor string) error {
	stop := e.sliceCanceller(id)
	var after fleet.Operation
	err := e.journal.UpdateAndFence(ctx, id, func(op fleet.Operation) (Change, error) {
		if op.State.IsFinal() {
			return Change{}, fleet.Errorf(fleet.Conflict, "operation %s has already finished: %s", id, op.State)
		}
		if op.WaitingFor == waitingForCleanup {
			return Change{}, fleet.Errorf(fleet.Conflict, "operation %s is already stopping", id)
		}
		c := e.cancelChange(op, actor)
		c.ApplyTo(&op)
		after = op
		return c, nil
	})
	if err != nil {
		return err
	}

	if stop != nil {
		stop(ErrFenced)
	}
	if after.State.IsFinal() {
		e.notifyEnded(context.WithoutCancel(ctx), after)
		return nil
	}
	e.scheduleCheck(ctx, id)
	return nil
}

// cancelChange returns the change that cancels op. A running step keeps its lease until it has stopped (see releaseAfterFence),
// so that no clean-up or retry starts earlier.
func (e *Engine) cancelChange(op fleet.Operation, actor string) Change {
	now := e.now()
	c := Change{
		State: fleet.Cancelled, Finished: &now, WaitingFor: new(string), Question: new(fleet.Question), Release: op.State != fleet.Running,
		Log:    []fleet.LogLine{{At: now, Step: op.Step, Level: "warn", Text: "cancelled by " + actor}},
		Values: map[string][]byte{StepStateKey: nil},
	}
	for _, st := range op.Steps {
		if st.Name == op.Step && !st.State.IsFinal() {
			st.State, st.FinishedAt = fleet.Cancelled, now
			c.Steps = []fleet.OperationStep{st}
		}
	}
	k, known := e.kinds[op.Kind] // a kind from a newer replica may hold resources
	if known && (k.OnCancel == nil || k.NeedsNoCleanup != nil && k.NeedsNoCleanup(op)) {
		return c
	}
	reason := waitingForCleanup
	c.State, c.Finished, c.WaitingFor, c.WaitUntil = fleet.Waiting, nil, &reason, &now
	c.Values[StepStateKey], _ = json.Marshal(stepState{FinalState: fleet.Cancelled})
	return c
}

// RetryFrom resumes a failed or cancelled operation at a step; "" means the current step. It first applies edits
// to the saved values. It returns fleet.Conflict if another operation has the server.
func (e *Engine) RetryFrom(ctx context.Context, id, actor, step string, edits []Edit) error {
	saved, err := Encode(edits...)
	if err != nil {
		return err
	}
	saved[StepStateKey] = nil

	return e.applyRequest(ctx, id, func(op fleet.Operation) (Change, error) {
		if op.State != fleet.Failed && op.State != fleet.Cancelled {
			return Change{}, fleet.Errorf(fleet.Conflict, "operation %s has not failed: only a failed or cancelled one can be retried", id)
		}
		from := cmp.Or(step, op.Step)
		c := Change{
			State: fleet.Pending, Step: &from, Error: new(string), Hint: new(string), Question: new(fleet.Question), Answer: new(string),
			WaitingFor: new(string), Finished: new(time.Time), WaitUntil: new(time.Time),
			Log:    []fleet.LogLine{{At: e.now(), Step: from, Level: "info", Text: "retried by " + actor}},
			Values: saved,
		}
		reached := false
		for _, st := range op.Steps {
			if reached = reached || st.Name == from; reached {
				c.Steps = append(c.Steps, fleet.OperationStep{Name: st.Name, State: fleet.Pending, Attempts: st.Attempts, NotNeeded: st.NotNeeded})
			}
		}
		if reached {
			return c, nil
		}
		for _, st := range op.Steps { // the step is not recorded, perhaps from an older version
			c.Steps = append(c.Steps, fleet.OperationStep{Name: st.Name, State: fleet.Pending, Attempts: st.Attempts, NotNeeded: st.NotNeeded})
		}
		return c, nil
	})
}

// Answer answers an operation's question and runs the step again. It returns fleet.Invalid for an answer that the question does
// not accept.
func (e *Engine) Answer(ctx context.Context, id, answer, actor string) error {
	var asked fleet.Operation
	err := e.applyRequest(ctx, id, func(op fleet.Operation) (Change, error) {
		asked = op
		if op.State != fleet.Asking {
			return Change{}, fleet.Errorf(fleet.Conflict, "operation %s does not need input: it is %s", id, op.State)
		}
		resolved, err := op.Question.ResolveAnswer(answer)
		if err != nil {
			return Change{}, err
		}
		text := "answered by " + actor + ": " + answer
		if resolved != answer {
			text += ", which is " + resolved
		}
		return Change{
			State: fleet.Pending, Question: new(fleet.Question), Answer: &resolved,
			Log: []fleet.LogLine{{At: e.now(), Step: op.Step, Level: "info", Text: text}},
		}, nil
	})
	if err == nil {
		e.wakeParent(context.WithoutCancel(ctx), asked)
	}
	return err
}

// applyRequest applies a person's change and schedules a check of the operation.
func (e *Engine) applyRequest(ctx context.Context, id string, change func(fleet.Operation) (Change, error)) error {
	if err := e.journal.UpdateAndFence(ctx, id, change); err != nil {
		return err
	}
	e.scheduleCheck(ctx, id)
	return nil
}

var errNotWaiting = errors.New("operation is not waiting")

// Wake makes a waiting operation check at once, because something it waits for may have happened. It is only a hint. It does
// nothing if the operation is not waiting, and is lost if the step is running on another replica; the wait's own interval covers
// that case.
func (e *Engine) Wake(ctx context.Context, id string) error {
	err := e.makeDue(ctx, id)
	if errors.Is(err, errNotWaiting) {
		e.wakeAfterSlice(id)
		return nil
	}
	if err == nil {
		e.scheduleCheck(ctx, id)
	}
	return err
}

// makeDue ends a waiting operation's delay.
func (e *Engine) makeDue(ctx context.Context, id string) error {
	return e.journal.UpdateAndFence(ctx, id, func(op fleet.Operation) (Change, error) {
		if op.State != fleet.Waiting {
			return Change{}, errNotWaiting
		}
		now := e.now()
		return Change{WaitUntil: &now}, nil
	})
}

// wakeAfterSlice records a wake that arrived while this replica was running a slice.
func (e *Engine) wakeAfterSlice(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if h := e.held[id]; h != nil && h.cancel != nil {
		h.wakePending = true
	}
}

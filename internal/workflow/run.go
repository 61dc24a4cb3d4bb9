package workflow

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const maxLogLineBytes = 8 << 10

// Run gives steps access to their operation's input, values and log during a slice. It is safe for concurrent use, but not after
// the step returns.
type Run struct {
	engine         *Engine
	input          []byte
	revision       int64
	deadline       time.Time // on the local clock; every step's context ends by then
	stop           context.CancelCauseFunc
	takenOver      bool
	due, claimedAt time.Time // scheduled and actual time of this check

	writeMu       sync.Mutex // serializes writes
	mu            sync.Mutex // guards the fields below
	op            fleet.Operation
	values        map[string][]byte
	stepState     stepState
	staged        Change // sent with the next write
	killed        bool   // by a test hook
	notNeeded     bool   // the current step has called NotNeeded
	failurePrefix string
}

func newRun(e *Engine, c Claim, deadline time.Time, stop context.CancelCauseFunc) *Run {
	r := &Run{
		engine: e, input: c.Input, revision: c.Revision, deadline: deadline, stop: stop, takenOver: c.TakenOver,
		due: c.Operation.WaitUntil, claimedAt: e.now(),
		op: c.Operation, values: c.Values,
	}
	if r.values == nil {
		r.values = map[string][]byte{}
	}
	if data, ok := r.values[StepStateKey]; ok {
		if err := json.Unmarshal(data, &r.stepState); err != nil {
			e.opts.Log.Error("cannot read the engine's own value", "operation", r.op.ID, "error", err)
		}
	}
	return r
}

// ID returns the operation's id.
func (r *Run) ID() string { return r.op.ID }

// Operation returns this slice's view of the operation.
func (r *Run) Operation() fleet.Operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	op := r.op
	op.Steps = append([]fleet.OperationStep(nil), op.Steps...)
	return op
}

// Input decodes the operation's input into the pointer v. It does nothing on a nil Run, which callers pass to Kind.Steps when
// they only want the list of steps.
func (r *Run) Input(v any) error {
	if r == nil {
		return nil
	}
	if err := json.Unmarshal(r.input, v); err != nil {
		return Permanent(fmt.Errorf("read the input of operation %s: %w", r.op.ID, err))
	}
	return nil
}

// Log adds a line to the operation's log. It is stored within half a second.
func (r *Run) Log(_ context.Context, format string, args ...any) { r.logf("info", format, args...) }

// Warn is like Log, at warning level.
func (r *Run) Warn(_ context.Context, format string, args ...any) { r.logf("warn", format, args...) }

func (r *Run) logf(level, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(text) > maxLogLineBytes {
		text = strings.ToValidUTF8(text[:maxLogLineBytes], "") + " …"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.staged.Log = append(r.staged.Log, fleet.LogLine{At: r.engine.now(), Step: r.op.Step, Level: level, Text: text})
}

// Progress reports the step's progress, which is stored within half a second. 0 of 0 clears it.
func (r *Run) Progress(_ context.Context, done, total int64, unit string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.op.Done == done && r.op.Total == total && r.op.Unit == unit {
		return
	}
	c := Change{Done: &done, Total: &total, Unit: &unit}
	c.ApplyTo(&r.op)
	r.staged = r.staged.merge(c)
}

// SetOutcome sets a short text for an operation that succeeded only in part. It is shown instead of "Done"; "" clears it.
func (r *Run) SetOutcome(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := Change{Outcome: &text}
	c.ApplyTo(&r.op)
	r.staged = r.staged.merge(c)
}

// SetFailurePrefix sets the text that the operation's error begins with if it fails in this slice.
func (r *Run) SetFailurePrefix(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failurePrefix = text
}

// NotNeeded marks the current step as skipped, and returns err: a step that does not apply ends with "return run.NotNeeded(err)".
// It has no effect with an error, or if an earlier call of the step may have done the work.
func (r *Run) NotNeeded(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.stepRecord(r.op.Step)
	isFirstCall := st.State == fleet.Running && st.Attempts <= 1
	r.notNeeded = err == nil && (isFirstCall || st.NotNeeded)
	return err
}

type operationIDKey struct{}

// OperationID returns the ID of the operation whose step runs with ctx, or "".
func OperationID(ctx context.Context) string {
	id, _ := ctx.Value(operationIDKey{}).(string)
	return id
}

// Attempt returns the number of the step's current consecutive attempt, starting at 1. A Wait or a manual retry resets it.
func (r *Run) Attempt() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stepState.Errors + 1
}

// StepStarted returns when the step was first entered. A manual retry resets it.
func (r *Run) StepStarted() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stepRecord(r.op.Step).StartedAt
}

// Answer returns the answer to this step's question, if there is one.
func (r *Run) Answer() (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.op.Answer, r.op.Answer != ""
}

// StartChild starts a child operation and returns its id. The same key always yields the same child, even across crashes. It returns
// fleet.Conflict if the child's server is busy. The parent is woken when the child ends.
func (r *Run) StartChild(ctx context.Context, req Request) (string, error) {
	if req.Key == "" {
		return "", Permanent(fmt.Errorf("a child of operation %s needs a key", r.op.ID))
	}
	if err := r.checkClaim(ctx); err != nil {
		return "", err
	}
	req.ParentID = r.op.ID
	if req.Actor == "" {
		req.Actor = r.op.Actor
	}
	id := childID(r.op.ID, req.Key)
	if _, err := r.engine.journal.Operation(ctx, id); fleet.KindOf(err) != fleet.NotFound {
		return id, err
	}
	op, err := r.engine.enqueue(ctx, id, req)
	return op.ID, err
}

// Children lists the operations this one started, oldest first.
func (r *Run) Children(ctx context.Context) ([]fleet.Operation, error) {
	return r.engine.journal.ChildOperations(ctx, r.op.ID)
}

// CancelChildren cancels the unfinished children on behalf of this operation's actor.
func (r *Run) CancelChildren(ctx context.Context) error {
	children, err := r.Children(ctx)
	if err != nil {
		return err
	}
	for _, c := range children {
		if c.State.IsFinal() {
			continue
		}
		if err := r.engine.Cancel(ctx, c.ID, r.op.Actor); err != nil && fleet.KindOf(err) != fleet.Conflict {
			return err
		}
	}
	return nil
}

// stepRecord returns the stored record of a step, or a new one. The caller must hold r.mu.
func (r *Run) stepRecord(name string) fleet.OperationStep {
	for _, s := range r.op.Steps {
		if s.Name == name {
			return s
		}
	}
	return fleet.OperationStep{Name: name, State: fleet.Pending}
}

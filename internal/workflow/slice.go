package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// waitingForCleanup is the WaitingFor text of an operation between its last step and the cancelled or failed state.
const waitingForCleanup = "its clean-up"

// maxCleanupAttempts limits the attempts of a clean-up. The operation then ends anyway, because it would otherwise lock its
// server forever.
const maxCleanupAttempts = 5

// leaseMargin is the end of a lease, reserved for writing results after the steps' contexts have ended.
func (e *Engine) leaseMargin() time.Duration { return e.opts.Lease / 10 }

// journalTimeout limits one journal call, so that several consecutive writes fit in a lease.
func (e *Engine) journalTimeout() time.Duration { return e.opts.Lease / 4 }

// runSlice claims an operation and advances it.
func (e *Engine) runSlice(ctx context.Context, stop context.CancelCauseFunc, id string, h *heldOperation) nextCheck {
	began := time.Now()
	claim, err := e.journal.ClaimOperation(ctx, id, e.opts.Replica, e.now(), e.opts.Lease)
	if errors.Is(err, ErrNotDue) {
		return nextCheck{notDue: true}
	}
	if err != nil {
		e.opts.Log.Warn("cannot claim an operation", "operation", id, "error", err)
		return nextCheck{}
	}
	e.mu.Lock()
	h.stop = stop
	e.mu.Unlock()
	r := newRun(e, claim, began.Add(e.opts.Lease-e.leaseMargin()), stop)
	defer r.startFlusher(ctx)()
	check := r.advance(ctx, began)
	switch op := r.Operation(); {
	case op.State.IsFinal():
		e.notifyEnded(context.WithoutCancel(ctx), op)
	case op.State == fleet.Asking:
		if e.opts.OnAsk != nil {
			e.opts.OnAsk(op)
		}
		e.wakeParent(context.WithoutCancel(ctx), op)
	}
	if errors.Is(context.Cause(ctx), ErrFenced) {
		return r.releaseAfterFence(context.WithoutCancel(ctx))
	}
	return check
}

// releaseAfterFence ends the lease of a fenced slice that has stopped, so that a person's pending request can proceed. It gives
// up when the lease expires, because another replica may hold it by then.
func (r *Run) releaseAfterFence(ctx context.Context) nextCheck {
	ctx, cancel := context.WithDeadline(ctx, r.deadline.Add(r.engine.leaseMargin()))
	defer cancel()
	err := r.engine.journal.UpdateAndFence(ctx, r.op.ID, func(op fleet.Operation) (Change, error) {
		if op.State == fleet.Running {
			return Change{}, ErrFenced
		}
		return Change{Release: true}, nil
	})
	if err != nil {
		return nextCheck{}
	}
	return nextCheck{at: r.engine.now()}
}

// notifyEnded logs a finished operation, calls OnEnd and wakes its parent.
func (e *Engine) notifyEnded(ctx context.Context, op fleet.Operation) {
	e.opts.Log.Info("operation ended", "operation", op.ID, "kind", op.Kind, "server", op.ServerID, "state", op.State)
	if e.opts.OnEnd != nil {
		e.opts.OnEnd(op)
	}
	e.wakeParent(ctx, op)
}

// wakeParent wakes op's parent after op has ended, asked or been answered. Parents rarely check on their own.
func (e *Engine) wakeParent(ctx context.Context, op fleet.Operation) {
	if op.ParentID == "" {
		return
	}
	if err := e.Wake(ctx, op.ParentID); err != nil {
		e.opts.Log.Warn("cannot wake the parent", "operation", op.ID, "error", err)
	}
}

// advance runs the current and following steps until one does not succeed or the slice's budget ends.
func (r *Run) advance(ctx context.Context, began time.Time) nextCheck {
	ctx = context.WithValue(ctx, operationIDKey{}, r.op.ID)
	steps, i, err := r.resolveSteps()
	if isUnknownOperation(err) {
		if check, deferred := r.deferToNewerReplica(ctx); deferred {
			return check
		}
		r.logf("error", "cannot determine the next step: %s", err)
	}
	if r.stepState.FinalState != "" {
		return r.runCleanup(ctx)
	}
	if err != nil {
		return r.handleStepError(ctx, err)
	}

	if err := r.beginStep(ctx, steps, i); err != nil {
		return nextCheck{}
	}
	for {
		if err := r.call(ctx, steps[i].Name, steps[i].Timeout, r.stepFunc(steps[i])); err != nil {
			return r.handleStepError(ctx, err)
		}
		keepRunning := time.Since(began) < r.engine.opts.SliceBudget && !r.engine.isStopping() && ctx.Err() == nil
		if !r.tryCompleteStep(ctx, steps, i, keepRunning) || i+1 == len(steps) {
			return nextCheck{}
		}
		if !keepRunning {
			return nextCheck{at: r.engine.now()}
		}
		i++
	}
}

// resolveSteps returns the kind's steps and the index of the current one.
func (r *Run) resolveSteps() (steps []Step, current int, err error) {
	kind, ok := r.engine.kinds[r.op.Kind]
	if !ok { // a newer replica may know it
		return nil, 0, Permanent(fleet.Errorf(fleet.Unavailable, "this version does not support operation %s", r.op.Kind).
			WithCause(fleet.Cause{Code: fleet.CodeOldManager}).WithHint("upgrade all manager replicas, then retry the operation"))
	}

	err = r.recoverPanic("list the steps", func() error {
		steps, err = kind.Steps(r)
		return err
	})
	if err != nil {
		return nil, 0, err
	}

	for i, s := range steps {
		if s.Name == "" || slices.ContainsFunc(steps[:i], func(o Step) bool { return o.Name == s.Name }) {
			return nil, 0, Permanent(fleet.Errorf(fleet.Internal, "operation %s lists step %q twice or without a name", r.op.Kind, s.Name))
		}
	}

	if len(steps) == 0 {
		return nil, 0, Permanent(fleet.Errorf(fleet.Internal, "operation %s has no steps", r.op.Kind))
	}
	if r.op.Step == "" {
		return steps, 0, nil
	}

	current = slices.IndexFunc(steps, func(s Step) bool { return s.Name == r.op.Step })
	if current < 0 {
		return nil, 0, Permanent(fleet.Errorf(fleet.Unavailable, "this version of operation %s has no step %q", r.op.Kind, r.op.Step).
			WithCause(fleet.Cause{Code: fleet.CodeOldManager}).
			WithHint("upgrade all manager replicas, then retry the operation or start a new one"))
	}
	return steps, current, nil
}

// beginStep records a new attempt: the first, one after an error, or one after a replica died. Calls after a Wait or an answer,
// and a skipped step's fallback, do not count.
func (r *Run) beginStep(ctx context.Context, steps []Step, i int) error {
	r.mu.Lock()
	st := r.stepRecord(steps[i].Name)
	retrying, skipped := r.stepState.Errors > 0, r.isSkipped(st.Name)
	c := newStepsChange(r.op.Steps, steps)
	r.mu.Unlock()
	if st.State == fleet.Waiting && !retrying || st.State == fleet.Asking || skipped {
		if c.isEmpty() {
			return nil
		}
		return r.persist(ctx, c)
	}
	if r.takenOver && st.State == fleet.Running {
		r.logf("warn", "resuming step %q: the manager that ran it stopped unexpectedly", st.Name)
	}
	return r.persist(ctx, c.merge(r.enterStepChange(steps[i].Name, true)))
}

// enterStepChange returns the change that makes name the current step.
func (r *Run) enterStepChange(name string, running bool) Change {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.stepRecord(name)
	if running {
		st.State = fleet.Running
		st.Attempts++
		if st.StartedAt.IsZero() {
			st.StartedAt = r.engine.now()
		}
	}
	return Change{Step: &name, Steps: []fleet.OperationStep{st}}
}

// newStepsChange records the steps that have no record yet, so that people see the whole list from the start. A step that is
// added later goes behind its predecessor.
func newStepsChange(recorded []fleet.OperationStep, steps []Step) (c Change) {
	order := lists.Map(recorded, func(s fleet.OperationStep) string { return s.Name })
	previous := -1
	for _, s := range steps {
		i := slices.Index(order, s.Name)
		if i < 0 {
			i = previous + 1
			order = slices.Insert(order, i, s.Name)
			c.Steps = append(c.Steps, fleet.OperationStep{Name: s.Name, State: fleet.Pending})
		}
		previous = i
	}
	if len(c.Steps) > 0 && len(recorded) > 0 {
		c.StepOrder = order
	}
	return c
}

// call runs a step or clean-up within its timeout; 0 means Options.StepTimeout.
func (r *Run) call(ctx context.Context, name string, timeout time.Duration, do StepFunc) error {
	if o := r.engine.opts; o.StepScale > 1 {
		timeout = time.Duration(float64(cmp.Or(timeout, o.StepTimeout)) * o.StepScale)
	}
	if timeout > 0 {
		return r.callWithRenewal(ctx, name, timeout, do)
	}
	return r.callWithTimeout(ctx, name, do)
}

// callWithTimeout runs a step or clean-up with a context that ends before the lease does.
func (r *Run) callWithTimeout(ctx context.Context, name string, do func(context.Context, *Run) error) error {
	deadline := time.Now().Add(r.engine.opts.StepTimeout)
	if deadline.After(r.deadline) {
		deadline = r.deadline
	}
	limit := time.Until(deadline)
	stepCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := r.recoverPanic(name, func() error { return do(stepCtx, r) })
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) && stepCtx.Err() != nil {
		return fmt.Errorf("timed out after %s: %w", fleet.FormatDuration(limit), err)
	}
	return err
}

// recoverPanic calls do and turns a panic into a permanent error. The stack goes only to the manager's log.
func (r *Run) recoverPanic(name string, do func() error) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		panics.Report(r.engine.opts.Log.With("operation", r.op.ID, "kind", r.op.Kind, "step", name), "operation", p)
		err = Permanent(fleet.Errorf(fleet.Internal, "internal error in %q", name).
			WithCause(fleet.Cause{Code: fleet.CodeBug}).WithHint("see the manager's log for details, and report this bug"))
	}()
	return do()
}

// tryCompleteStep records that step i succeeded or was skipped, and moves to the next step or ends the operation. It reports
// whether the write succeeded.
func (r *Run) tryCompleteStep(ctx context.Context, steps []Step, i int, keepRunning bool) bool {
	now := r.engine.now()
	r.mu.Lock()
	st := r.stepRecord(steps[i].Name)
	st.NotNeeded, r.notNeeded = r.notNeeded, false
	r.mu.Unlock()
	st.FinishedAt, st.Error = now, ""
	if st.State != fleet.Skipped {
		st.State = fleet.Succeeded
	}
	c := r.stepStateChange(stepState{}).merge(r.resetStepChange(st))
	if i+1 == len(steps) {
		c = c.merge(Change{State: fleet.Succeeded, Finished: &now, Release: true})
	} else {
		c = c.merge(r.enterStepChange(steps[i+1].Name, keepRunning))
		c.Release = !keepRunning
	}
	return r.tryCommitStep(ctx, c)
}

// resetStepChange returns the change that stores st and clears the wait, question, error and progress.
func (r *Run) resetStepChange(st fleet.OperationStep) Change {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := Change{Steps: []fleet.OperationStep{st}}
	if r.op.Question.Text != "" {
		c.Question = new(fleet.Question)
	}

	for _, f := range []struct {
		now   string
		field **string
	}{
		{r.op.WaitingFor, &c.WaitingFor},
		{r.op.Answer, &c.Answer},
		{r.op.Error, &c.Error},
		{r.op.Hint, &c.Hint},
		{r.op.Unit, &c.Unit},
	} {
		if f.now != "" {
			*f.field = new(string)
		}
	}

	if r.op.Done != 0 || r.op.Total != 0 {
		c.Done, c.Total = new(int64), new(int64)
	}
	return c
}

// stepStateChange returns the change that stores state, or an empty change if it is unchanged.
func (r *Run) stepStateChange(state stepState) Change {
	r.mu.Lock()
	defer r.mu.Unlock()
	if state == r.stepState {
		return Change{}
	}
	var data []byte
	if state != (stepState{}) {
		data, _ = json.Marshal(state) // cannot fail for this struct
	}
	return Change{Values: map[string][]byte{StepStateKey: data}}
}

// tryCommitStep stores the result of a step's call and reports whether it did. The AfterStep hook may kill the slice first.
func (r *Run) tryCommitStep(ctx context.Context, c Change) bool {
	op := r.Operation()
	c.ApplyTo(&op)
	if c.State == "" {
		op.State = fleet.Running
	}
	if r.killedByHook(r.engine.opts.AfterStep, op) {
		return false
	}
	return r.persist(ctx, c) == nil
}

package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// handleStepError stores the outcome of a step that returned an error, including a wait or a question.
func (r *Run) handleStepError(ctx context.Context, err error) nextCheck {
	if check, interrupted := r.handleInterrupt(ctx); interrupted {
		return check
	}
	state := r.stepState.excludeDowntime(r.due, r.claimedAt)
	if pause, ok := errors.AsType[*Pause](err); !ok || pause.describe() != r.Operation().WaitingFor {
		state.SameReasonSince = time.Time{}
	}
	out := r.engine.policy.decide(err, state, r.engine.now())
	c := r.outcomeChange(out)
	if !r.tryCommitStep(ctx, c) {
		return nextCheck{}
	}
	if c.State == fleet.Waiting {
		return nextCheck{at: *c.WaitUntil}
	}
	return nextCheck{}
}

// handleInterrupt reports whether the step returned because its slice was stopped, which is not a failure. A fenced or killed
// slice writes nothing. On shutdown, the slice releases the operation.
func (r *Run) handleInterrupt(ctx context.Context) (nextCheck, bool) {
	cause := context.Cause(ctx)
	switch {
	case cause == nil:
		return nextCheck{}, false
	case errors.Is(cause, ErrFenced), errors.Is(cause, errKilled):
		return nextCheck{}, true
	}
	c := Change{Release: true}
	r.mu.Lock()
	st := r.stepRecord(r.op.Step)
	r.mu.Unlock()
	if st.State == fleet.Running {
		st.State = fleet.Pending
		c.Steps = []fleet.OperationStep{st}
	}
	if r.persist(ctx, c) != nil {
		return nextCheck{}, true
	}
	return nextCheck{at: r.engine.now()}, true
}

// outcomeChange returns the change for an outcome other than success.
func (r *Run) outcomeChange(out outcome) Change {
	now := r.engine.now()
	r.mu.Lock()
	st := r.stepRecord(r.op.Step)
	waitedFor, failurePrefix := r.op.WaitingFor, r.failurePrefix
	r.mu.Unlock()

	st.Error, st.NotNeeded = "", false
	if st.State != fleet.Skipped || out.state != fleet.Waiting { // a skipped step's replacement may wait
		st.State = out.state
	}
	c := Change{State: out.state, Release: true, WaitingFor: &out.waitingFor, Question: &out.question, Hint: &out.hint, Error: new(string)}
	if out.err != nil {
		st.Error = out.err.Error()
		c.Error, c.Cause = &st.Error, out.cause
	}

	switch {
	case out.state == fleet.Asking:
		c.Answer = new(string)
		r.logf("info", "asking: %s", out.question.Text)
	case out.state == fleet.Failed:
		st.FinishedAt, st.Error = now, failurePrefix+st.Error
		r.logf("error", "%s", st.Error)
		c = c.merge(r.endChange(fleet.Failed, now))
		out.stepState = stepState{}
		if c.State == fleet.Waiting {
			out.stepState = stepState{FinalState: fleet.Failed}
		}
	case out.err != nil:
		c.WaitUntil = &out.until
		r.logf("warn", "%s: %s, in %s", st.Error, out.waitingFor, out.until.Sub(now).Round(100*time.Millisecond))
	default:
		c.WaitUntil = &out.until
		if waitedFor != out.waitingFor {
			r.logf("info", "waiting for %s", out.waitingFor)
		}
	}

	if st.Name != "" {
		c.Steps = []fleet.OperationStep{st}
	}
	if out.state == fleet.Asking {
		out.stepState = stepState{}
	}
	return c.merge(r.stepStateChange(out.stepState))
}

// endChange returns the change that ends an operation in state, or first makes it wait for its clean-up.
func (r *Run) endChange(state fleet.OperationState, now time.Time) Change {
	kind := r.engine.kinds[r.op.Kind]
	if kind.cleanupHook(state) != nil {
		reason := waitingForCleanup
		return Change{State: fleet.Waiting, WaitingFor: &reason, WaitUntil: &now}
	}
	return Change{State: state, Finished: &now}
}

func (k Kind) cleanupHook(state fleet.OperationState) func(context.Context, *Run) error {
	switch state {
	case fleet.Cancelled:
		return k.OnCancel
	case fleet.Failed:
		return k.OnFail
	}
	return nil
}

// runCleanup calls OnCancel or OnFail and then ends the operation.
func (r *Run) runCleanup(ctx context.Context) nextCheck {
	state := r.stepState
	var err error
	if hook := r.engine.kinds[r.op.Kind].cleanupHook(state.FinalState); hook != nil {
		err = r.call(ctx, waitingForCleanup, 0, hook)
	}

	if err != nil {
		if check, interrupted := r.handleInterrupt(ctx); interrupted {
			return check
		}
	}

	if err != nil {
		if retry, ok := r.cleanupRetryChange(err, state); ok {
			if r.tryCommitStep(ctx, retry) {
				return nextCheck{at: *retry.WaitUntil}
			}
			return nextCheck{}
		}
		r.logf("error", "cleanup failed: %s", err)
	}

	now := r.engine.now()
	c := Change{State: state.FinalState, Finished: &now, Release: true, WaitingFor: new(string)}
	r.tryCommitStep(ctx, c.merge(r.stepStateChange(stepState{})))
	return nextCheck{}
}

// cleanupRetryChange returns the change that schedules another clean-up attempt, or false if it gives up.
func (r *Run) cleanupRetryChange(err error, state stepState) (Change, bool) {
	out := r.engine.policy.decide(err, stepState{Errors: state.Errors, WaitingSince: state.WaitingSince, TimeoutSince: state.TimeoutSince}, r.engine.now())
	if out.err != nil {
		out.stepState.Errors = state.Errors + 1 // count self-clearing errors too: the server stays locked meanwhile
	}
	if out.state != fleet.Waiting || out.stepState.Errors >= maxCleanupAttempts {
		return Change{}, false
	}
	if out.err != nil {
		r.logf("warn", "retrying cleanup: %s", out.err)
	}
	out.stepState.FinalState = state.FinalState
	reason := waitingForCleanup
	c := Change{State: fleet.Waiting, WaitUntil: &out.until, WaitingFor: &reason, Release: true}
	return c.merge(r.stepStateChange(out.stepState)), true
}

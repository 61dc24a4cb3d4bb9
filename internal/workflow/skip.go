package workflow

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SkipRule describes the effect of skipping a step.
type SkipRule struct {
	Consequence string // explains to people what is left undone
	// Fallback, if not nil, does the part of the work that is still required. It must be idempotent and must not ask.
	Fallback func(ctx context.Context, run *Run) error
}

// CheckSkip returns the SkipRule of op's current step, or an error if the step cannot be skipped. The kind must allow it, and
// the step must be waiting or have failed. op must include its steps.
func (e *Engine) CheckSkip(op fleet.Operation) (SkipRule, error) {
	st := op.CurrentStep()
	skip, skippable := e.kinds[op.Kind].SkippableSteps[op.Step]
	switch {
	case op.Step == "":
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "operation %s has not started: there is nothing to skip", op.ID)
	case op.State == fleet.Cancelled:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "operation %s is cancelled: there is nothing to skip", op.ID).
			WithHint("%s", fleet.Command("operation retry", op.ID))
	case op.State == fleet.Succeeded:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "operation %s has already finished: %s", op.ID, op.State)
	case op.WaitingFor == waitingForCleanup:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "operation %s is stopping: there is nothing to skip", op.ID).
			WithHint("check again after it has stopped")
	case !skippable:
		return SkipRule{}, fleet.Errorf(fleet.Refused, "step %q cannot be skipped: it is a safeguard, or later steps depend on it", op.Step).
			WithHint("fix what is blocking it, or cancel the operation: %s", fleet.Command("operation cancel", op.ID))
	case st.State == fleet.Skipped:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "step %q is already being skipped", op.Step)
	case op.State == fleet.Asking:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "operation %s needs input", op.ID).
			WithHint("answer the prompt: %s", fleet.Command("operation approve", op.ID))
	case op.State != fleet.Failed && op.WaitingFor == "" && op.Error == "" && st.Attempts <= 1:
		return SkipRule{}, fleet.Errorf(fleet.Conflict, "step %q has just started", op.Step).
			WithHint("you can skip it once it is waiting or has failed")
	}

	return skip, nil
}

// SkipStep skips the operation's current step. The caller names the step, so that two concurrent requests skip only one. A
// running step is stopped, as by Cancel.
func (e *Engine) SkipStep(ctx context.Context, id, step, actor string) error {
	stop := e.sliceCanceller(id)
	err := e.journal.UpdateAndFence(ctx, id, func(op fleet.Operation) (Change, error) {
		skip, err := e.CheckSkip(op)
		finished := op.State == fleet.Succeeded || op.State == fleet.Cancelled
		if !finished && op.Step != "" && op.Step != step {
			err = fleet.Errorf(fleet.Conflict, "operation %s is not at step %q, but at %q", id, step, op.Step).
				WithHint("%s", fleet.Command("operation show", id))
		}
		if err != nil {
			return Change{}, err
		}
		return e.skipChange(op, skip, actor), nil
	})
	if err != nil {
		return err
	}
	if stop != nil {
		stop(ErrFenced)
	}
	e.scheduleCheck(ctx, id)
	return nil
}

// skipChange returns the change that marks the current step Skipped. The next slice runs the fallback and enters the following
// step. It starts only after a running step has stopped (see releaseAfterFence).
func (e *Engine) skipChange(op fleet.Operation, skip SkipRule, actor string) Change {
	now := e.now()
	st := op.CurrentStep()
	st.State, st.Error, st.FinishedAt = fleet.Skipped, "", now
	if st.StartedAt.IsZero() {
		st.StartedAt = now
	}
	c := Change{
		State: fleet.Pending, Error: new(string), Hint: new(string), Answer: new(string), WaitingFor: new(string), WaitUntil: new(time.Time),
		Finished: new(time.Time), Release: op.State != fleet.Running, Steps: []fleet.OperationStep{st},
		Log:    []fleet.LogLine{{At: now, Step: op.Step, Level: "warn", Text: "skipped by " + actor + ". " + skip.Consequence}},
		Values: map[string][]byte{StepStateKey: nil},
	}
	if op.State == fleet.Running {
		reason := "the step to stop"
		c.State, c.WaitingFor, c.WaitUntil = fleet.Waiting, &reason, &now
	}
	return c
}

// isSkipped reports whether a step is marked as skipped. The caller must hold r.mu.
func (r *Run) isSkipped(name string) bool {
	_, skippable := r.engine.kinds[r.op.Kind].SkippableSteps[name]
	return skippable && r.stepRecord(name).State == fleet.Skipped
}

// stepFunc returns the step's function, or its fallback if it is skipped.
func (r *Run) stepFunc(s Step) func(context.Context, *Run) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isSkipped(s.Name) {
		return s.Do
	}
	if do := r.engine.kinds[r.op.Kind].SkippableSteps[s.Name].Fallback; do != nil {
		return do
	}
	return func(context.Context, *Run) error { return nil }
}

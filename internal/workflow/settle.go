package workflow

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Settlement ends a question with a value that its step can trust. An answer is only a text, which anybody may have sent.
type Settlement struct {
	Value Edit        // saved for the step to read
	Event fleet.Event // stored with the value, or not at all; its text also goes to the operation's log
	// Outcome, if set, ends the operation with this text: the question was all that it had to do.
	Outcome string
}

// Settle ends the question of asked, and runs its step again without an answer. It returns fleet.Conflict if the operation no
// longer asks that question.
func (e *Engine) Settle(ctx context.Context, asked fleet.Operation, s Settlement) error {
	values, err := Encode(s.Value)
	if err != nil {
		return err
	}
	var after fleet.Operation
	err = e.applyRequest(ctx, asked.ID, func(op fleet.Operation) (Change, error) {
		if op.State != fleet.Asking || op.Question.Text != asked.Question.Text {
			return Change{}, fleet.Errorf(fleet.Conflict, "operation %s is no longer at that prompt: it is %s", op.ID, op.State)
		}
		now := e.now()
		c := Change{
			State: fleet.Pending, Question: new(fleet.Question), Values: values, Events: []fleet.Event{s.Event},
			Log: []fleet.LogLine{{At: now, Step: op.Step, Level: "info", Text: s.Event.Text}},
		}
		if s.Outcome != "" {
			step := op.CurrentStep()
			step.State, step.FinishedAt = fleet.Succeeded, now
			c.State, c.Finished, c.Steps, c.Outcome = fleet.Succeeded, &now, []fleet.OperationStep{step}, &s.Outcome
		}
		after = op
		c.ApplyTo(&after)
		return c, nil
	})
	if err == nil && s.Outcome != "" {
		e.notifyEnded(context.WithoutCancel(ctx), after)
	}
	return err
}

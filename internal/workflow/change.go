package workflow

import (
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ApplyTo applies the change to op, except for log lines, values and the lease. A Journal without SQL can use it, but must set
// UpdatedAt itself.
func (c Change) ApplyTo(op *fleet.Operation) {
	if c.State != "" {
		op.State = c.State
	}
	assignIfSet(&op.Step, c.Step)
	assignIfSet(&op.WaitingFor, c.WaitingFor)
	assignIfSet(&op.WaitUntil, c.WaitUntil)
	assignIfSet(&op.Question, c.Question)
	assignIfSet(&op.Answer, c.Answer)
	if c.Error != nil {
		op.Error, op.Cause = *c.Error, c.Cause
	}
	assignIfSet(&op.Hint, c.Hint)
	assignIfSet(&op.Done, c.Done)
	assignIfSet(&op.Total, c.Total)
	assignIfSet(&op.Unit, c.Unit)
	assignIfSet(&op.Outcome, c.Outcome)
	assignIfSet(&op.FinishedAt, c.Finished)
	if len(c.Steps) > 0 {
		op.Steps = slices.Clone(op.Steps) // others may still read the old slice
	}
	for _, s := range c.Steps {
		upsertStep(&op.Steps, s)
	}
	if c.StepOrder != nil {
		slices.SortStableFunc(op.Steps, func(a, b fleet.OperationStep) int {
			return slices.Index(c.StepOrder, a.Name) - slices.Index(c.StepOrder, b.Name)
		})
	}
}

func assignIfSet[T any](field *T, v *T) {
	if v != nil {
		*field = *v
	}
}

func upsertStep(steps *[]fleet.OperationStep, s fleet.OperationStep) {
	i := slices.IndexFunc(*steps, func(o fleet.OperationStep) bool { return o.Name == s.Name })
	if i < 0 {
		*steps = append(*steps, s)
		return
	}
	(*steps)[i] = s
}

// merge returns one change with the effect of c followed by d.
func (c Change) merge(d Change) Change {
	out := c
	if d.State != "" {
		out.State = d.State
	}
	overrideIfSet(&out.Step, d.Step)
	overrideIfSet(&out.WaitingFor, d.WaitingFor)
	overrideIfSet(&out.WaitUntil, d.WaitUntil)
	overrideIfSet(&out.Question, d.Question)
	overrideIfSet(&out.Answer, d.Answer)

	if d.Error != nil {
		out.Error, out.Cause = d.Error, d.Cause
	}
	overrideIfSet(&out.Hint, d.Hint)
	overrideIfSet(&out.Done, d.Done)
	overrideIfSet(&out.Total, d.Total)
	overrideIfSet(&out.Unit, d.Unit)
	overrideIfSet(&out.Outcome, d.Outcome)
	overrideIfSet(&out.Finished, d.Finished)
	overrideIfSet(&out.Lease, d.Lease)
	out.Release = c.Release || d.Release
	out.Log = slices.Concat(c.Log, d.Log)
	out.Steps = slices.Clone(c.Steps)
	if d.StepOrder != nil {
		out.StepOrder = d.StepOrder
	}

	for _, s := range d.Steps {
		upsertStep(&out.Steps, s)
	}
	if len(c.Values)+len(d.Values) > 0 {
		out.Values = map[string][]byte{}
		maps.Copy(out.Values, c.Values)
		maps.Copy(out.Values, d.Values)
	}
	return out
}

func overrideIfSet[T any](field **T, v *T) {
	if v != nil {
		*field = v
	}
}

func (c Change) isEmpty() bool {
	return c.State == "" && len(c.Log) == 0 && len(c.Steps) == 0 && len(c.Values) == 0 && !c.Release &&
		c.Step == nil && c.WaitingFor == nil && c.WaitUntil == nil && c.Question == nil && c.Answer == nil &&
		c.Error == nil && c.Hint == nil && c.Done == nil && c.Total == nil && c.Unit == nil && c.Outcome == nil && c.Finished == nil && c.Lease == nil
}

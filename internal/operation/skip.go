package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Of all steps only the last ones may be left out: a machine that runs as the node it is to be is waited for and labelled
// by them, and package reconcile looks after both from then on. What wipes, writes, boots, delivers, bootstraps, or tells
// machines apart is never left out.

// SkipStep has an operation go on after the step that it waits, or failed, at. Only some may be left out: see Skippable.
func (o *Runner) SkipStep(ctx context.Context, actor, id, step string) error {
	op, err := o.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	notDone := ""
	if op.Step == step {
		notDone = o.Skippable(op)
	}
	if op.State == fleet.Failed && notDone != "" {
		if err := o.mayGoOn(ctx, op); err != nil {
			return err
		}
	}
	if err := o.Engine.SkipStep(ctx, id, step, actor); err != nil {
		return err
	}
	return o.Audit(ctx, actor, "operation.skip", "operation", id, "skipped "+step+". "+notDone)
}

// Skippable says what is not done if the step that an operation stands at is skipped now, "" if it cannot be.
func (o *Runner) Skippable(op fleet.Operation) string {
	skip, err := o.Engine.Skippable(op)
	if err != nil {
		return ""
	}
	return skip.NotDone
}

// mayGoOn refuses to take a failed operation up behind the step it failed at, if something else was done to its server
// meanwhile: what its earlier steps saw is not so any more.
func (o *Runner) mayGoOn(ctx context.Context, op fleet.Operation) error {
	if op.ServerID == "" {
		return nil
	}
	s, err := o.Store.Server(ctx, op.ServerID)
	if err != nil {
		return err
	}

	if err := SameCluster(op, s); err != nil {
		return err
	}
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID})
	if err != nil {
		return err
	}

	for _, later := range all {
		if later.ID == op.ID {
			break
		}
		if !verb.Of(later.Kind).Aside {
			return fleet.Errorf(fleet.Refused, "something else was done to server %s after operation %s: %s", s.Name, op.ID, later.Kind).
				WithHint("%s", fleet.Command("operation show", later.ID))
		}
	}

	w := o.workOf(op.Kind)
	switch {
	case w.May == nil:
		return nil
	case w.ByHand:
		return w.May(ctx, Order{Server: s})
	}
	input, err := o.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return err
	}
	_, in, err := o.order(ctx, op.Kind, s.ID, input)
	if err != nil {
		return err
	}
	return w.May(ctx, in)
}

package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Only the last steps may be skipped. They wait for and label a machine that already runs as the intended node, and package
// reconcile takes care of both afterwards. Steps that wipe, write, boot, deliver, bootstrap or identify a machine are never
// skipped.

// SkipStep resumes an operation after the step at which it waits or has failed. Only some steps may be skipped; see SkipConsequence.
func (r *Runner) SkipStep(ctx context.Context, actor, id, step string) error {
	if err := r.CheckMayContinue(ctx, id); err != nil {
		return err
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	consequence := ""
	if op.Step == step {
		consequence = r.SkipConsequence(op)
	}
	skip := func(ctx context.Context) error {
		if err := r.Engine.SkipStep(ctx, id, step, actor); err != nil {
			return err
		}
		return r.Audit(ctx, actor, "operation.skip", "operation", id, "skipped "+verb.StepTitle(step)+". "+consequence)
	}
	if op.State != fleet.Failed || consequence == "" {
		return skip(ctx)
	}
	if err := r.checkResumable(ctx, op); err != nil {
		return err
	}
	return r.resumeWithApproval(ctx, actor, op, skip)
}

// SkipConsequence describes what stays undone if the operation's current step is skipped, or returns "" if it cannot be skipped.
func (r *Runner) SkipConsequence(op fleet.Operation) string {
	skip, err := r.Engine.CheckSkip(op)
	if err != nil {
		return ""
	}
	return skip.Consequence
}

// checkResumable refuses to resume a failed operation past its failed step if another operation has changed the server since.
// The findings of its earlier steps would be stale.
func (r *Runner) checkResumable(ctx context.Context, op fleet.Operation) error {
	if op.ServerID == "" {
		return nil
	}
	s, err := r.Store.Server(ctx, op.ServerID)
	if err != nil {
		return err
	}

	if err := CheckSameCluster(op, s); err != nil {
		return err
	}
	all, err := r.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID})
	if err != nil {
		return err
	}

	for _, later := range all {
		if later.ID == op.ID {
			break
		}
		if !verb.ByKind(later.Kind).KeepsState {
			return fleet.Errorf(fleet.Refused, "server %s has had another operation since operation %s: %s", s.Name, op.ID, later.Kind).
				WithHint("%s", fleet.Command("operation show", later.ID))
		}
	}

	def := r.definitionOf(op.Kind)
	switch {
	case def.Precheck == nil:
		return nil
	case def.HandWritten:
		return def.Precheck(ctx, Request{Server: s})
	}
	input, err := r.Store.OperationInput(ctx, op.ID)
	if err != nil {
		return err
	}
	_, req, err := r.loadRequest(ctx, op.Kind, s.ID, input)
	if err != nil {
		return err
	}
	return def.Precheck(ctx, req)
}

package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// RetryChildKey is set to retry a child operation that has stopped.
const RetryChildKey workflow.Key[bool] = "again"

// EnsureChild starts or finds a child operation and returns it. A stopped child is retried once for each retry of this operation.
func EnsureChild(
	ctx context.Context, r *Runner, run *workflow.Run, child workflow.Request, targetName string,
) (fleet.Operation, error) {
	id, err := run.StartChild(ctx, child)
	if fleet.KindOf(err) == fleet.Conflict {
		return fleet.Operation{}, r.Wait("another operation on "+targetName+" to finish", ChildPollInterval)
	}
	if err != nil {
		return fleet.Operation{}, err
	}
	op, err := r.Store.Operation(ctx, id)
	if err != nil || op.State != fleet.Failed && op.State != fleet.Cancelled {
		return op, err
	}

	retry, err := RetryChildKey.Get(run)
	if err != nil {
		return op, err
	}
	if retry {
		if err := r.Retry(ctx, run.Operation().Actor, id); err != nil {
			return op, err
		}
		if err := RetryChildKey.Delete(ctx, run); err != nil {
			return op, err
		}
		return r.Store.Operation(ctx, id)
	}
	return op, fleet.Errorf(fleet.Refused, "the %s of %s %s", verb.ByKind(op.Kind).Noun, targetName, DescribeOutcome(op)).
		WithCause(op.Cause).
		WithHint("see why: %s. Then continue: %s", fleet.Command("operation show", op.ID), RetryCommand(run))
}

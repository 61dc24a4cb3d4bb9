package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// What the question of an operation has named.
const (
	unreachableKey workflow.Key[[]string] = "unreachable"
	namedLossesKey workflow.Key[[]string] = "named losses"
)

// StartPreviewed is like Start after the user has confirmed a preview. unreachable names the nodes that the preview left
// out, and losses are its DryRunResult.Losses.
func (r *Runner) StartPreviewed(
	ctx context.Context, actor, kind, ref string, options []byte, unreachable []string, losses ...string,
) (fleet.Operation, error) {
	return r.start(ctx, actor, kind, ref, options, true, func(ctx context.Context, req workflow.Request) (fleet.Operation, error) {
		// nil would mean that there was no preview
		req.Unreachable, req.Losses = append([]string{}, unreachable...), append([]string{}, losses...)
		return r.Enqueue(ctx, req)
	})
}

// ConfirmedLosses returns the losses that the user has accepted: those of the preview, or else those of the operation's own
// question. Nobody sees the question of a child, nor names its server.
func ConfirmedLosses(run *workflow.Run) ([]string, error) {
	if op := run.Operation(); op.Losses != nil || op.ParentID != "" {
		return op.Losses, nil
	}
	return namedLossesKey.Get(run)
}

// ConfirmedUnreachable returns the nodes that a rollout's confirmed plan named as unreachable: the plan of the preview, or else
// that of the operation's own question.
func ConfirmedUnreachable(run *workflow.Run) (names []string, err error) {
	if names = run.Operation().Unreachable; names == nil {
		names, err = unreachableKey.Get(run)
	}
	return names, err
}

// buildConfirmation returns a running operation's question, and records the losses and the unreachable nodes that it names.
// After an answer it keeps what the user saw.
func buildConfirmation(
	ctx context.Context, run *workflow.Run, req Request, build func(context.Context, Request) (fleet.Question, error),
) (fleet.Question, error) {
	req.dryRun = &DryRunResult{}
	q, err := build(ctx, req)
	if _, answered := run.Answer(); err != nil || answered {
		return q, err
	}
	if len(req.dryRun.Losses) > 0 {
		err = namedLossesKey.Set(ctx, run, req.dryRun.Losses)
	}
	if err != nil || !req.dryRun.Plan.Known {
		return q, err
	}
	return q, unreachableKey.Set(ctx, run, req.dryRun.Plan.Unreachable)
}

// logConfirmed logs a question that the request has answered. If nodes came or went since the preview, the user saw another.
func logConfirmed(ctx context.Context, run *workflow.Run, q fleet.Question) error {
	now, err := unreachableKey.Get(run)
	if previewed := run.Operation().Unreachable; previewed != nil && !slices.Equal(previewed, now) {
		run.Log(ctx, "confirmed, but the set of reachable nodes has changed since the preview")
	} else {
		run.Log(ctx, "confirmed in advance: %s", q.Text)
	}
	return err
}

package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const unreachableKey workflow.Key[[]string] = "unreachable"

// StartPreviewed is like Start after the user has confirmed a preview. unreachable names the nodes that the preview left out.
func (r *Runner) StartPreviewed(ctx context.Context, actor, kind, ref string, options []byte, unreachable []string) (fleet.Operation, error) {
	return r.start(ctx, actor, kind, ref, options, func(ctx context.Context, req workflow.Request) (fleet.Operation, error) {
		req.Unreachable = append([]string{}, unreachable...) // nil would mean that there was no preview
		return r.Enqueue(ctx, req)
	})
}

// ConfirmedUnreachable returns the nodes that a rollout's confirmed plan named as unreachable: the plan of the preview, or else
// that of the operation's own question.
func ConfirmedUnreachable(run *workflow.Run) (names []string, err error) {
	if names = run.Operation().Unreachable; names == nil {
		names, err = unreachableKey.Get(run)
	}
	return names, err
}

// buildConfirmation returns a running operation's question, and records the nodes that it names as unreachable. After an answer
// it keeps the list that the user saw.
func buildConfirmation(
	ctx context.Context, run *workflow.Run, req Request, build func(context.Context, Request) (fleet.Question, error),
) (fleet.Question, error) {
	req.dryRun = &DryRunResult{}
	q, err := build(ctx, req)
	if _, answered := run.Answer(); err != nil || answered || !req.dryRun.Plan.Known {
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

package operation

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Restart is a server restart that an operation requested.
type Restart struct {
	At     time.Time `json:"At"`
	Kind   string    `json:"Kind"` // "hard reset", "SSH reboot", …
	Cost   int       `json:"Cost"` // resets used from the account's budget
	Reason string    `json:"Why"`  // what failed to happen after the previous restart; "" for the first
}

const restartsKey workflow.Key[[]Restart] = "restarts-ordered"

// RecordRestart records a requested restart for display. why is what failed to happen after the previous one.
func (r *Runner) RecordRestart(run *workflow.Run, p fleet.Provider, kind provider.Reset, why string) error {
	all, err := restartsKey.Get(run)
	if err != nil {
		return err
	}
	return restartsKey.SetBuffered(run, append(all, Restart{At: r.Now(), Kind: string(kind), Cost: resetCost(p, kind), Reason: why}))
}

// Restarts lists the restarts that an operation requested, oldest first. log is that operation's log.
func (r *Runner) Restarts(ctx context.Context, operationID string, log []fleet.LogLine) ([]Restart, error) {
	recorded, _, err := restartsKey.Read(ctx, r.Store, operationID)
	if err != nil {
		return nil, err
	}
	return MergeRestarts(ParseLegacyRestarts(log), recorded), nil
}

// MergeRestarts lists each restart once, also for an operation that an earlier release began.
func MergeRestarts(legacy, recorded []Restart) []Restart {
	if len(recorded) > 0 { // a recorded restart may have a matching line too, written just before it
		legacy = slices.DeleteFunc(legacy, func(l Restart) bool { return recorded[0].At.Sub(l.At) < 5*time.Second })
	}
	return append(legacy, recorded...)
}

// WaitingSince returns when the operation's current step began to wait, or the zero time if it is not waiting or that is unknown.
func (r *Runner) WaitingSince(ctx context.Context, op fleet.Operation) (time.Time, error) {
	if op.State != fleet.Waiting {
		return time.Time{}, nil
	}
	value, err := r.Store.OperationValue(ctx, op.ID, workflow.StepStateKey)
	return workflow.WaitingSince(value), err
}

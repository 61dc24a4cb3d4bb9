package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Restart is a restart of a server that an operation ordered.
type Restart struct {
	At   time.Time `json:"At"`
	Kind string    `json:"Kind"` // "hard reset", "SSH reboot", …
	Cost int       `json:"Cost"` // resets out of the account's budget; 0: none
	Why  string    `json:"Why"`  // what did not come before; "" for the first
}

const restartsKey = "restarts-ordered"

// Restarted notes a restart that was ordered, for those who look at the operation. why is what did not come before it.
func (o *Runner) Restarted(run *workflow.Run, p fleet.Provider, kind provider.Reset, why string) error {
	var all []Restart
	if _, err := run.Get(restartsKey, &all); err != nil {
		return err
	}
	return run.Note(restartsKey, append(all, Restart{At: o.Now(), Kind: string(kind), Cost: takes(p, kind), Why: why}))
}

// Restarts lists the restarts that an operation with this log ordered, first to last.
func (o *Runner) Restarts(ctx context.Context, id string, log []fleet.LogLine) ([]Restart, error) {
	value, err := o.Store.OperationValue(ctx, id, restartsKey)
	if err != nil {
		return nil, err
	}
	var noted []Restart
	if value != nil {
		if err := json.Unmarshal(value, &noted); err != nil {
			return nil, fmt.Errorf("read the restarts of operation %s: %w", id, err)
		}
	}
	earlier := restartsOfEarlierRelease(log)
	return append(earlier[:max(0, len(earlier)-len(noted))], noted...), nil
}

// WaitsSince is since when the step of a waiting operation waits; zero: it does not, or nobody knows.
func (o *Runner) WaitsSince(ctx context.Context, op fleet.Operation) (time.Time, error) {
	if op.State != fleet.Waiting {
		return time.Time{}, nil
	}
	value, err := o.Store.OperationValue(ctx, op.ID, workflow.MemoValue)
	return workflow.WaitingSince(value), err
}

package operation

import (
	"context"
	"time"
)

// Trial is a machine config that a node runs for a while and then reverts by itself. Until then no other config may be dry-run
// or tried, because Talos would keep the first one permanently.
type Trial struct {
	Until          time.Time `json:"until"`
	OperationID    string    `json:"operation"` // the operation that started it
	Patch          string    `json:"patch,omitempty"`
	Layer          string    `json:"layer,omitempty"`    // display name of the layer that gets the patch if it is kept
	ChangesNetwork bool      `json:"network,omitempty"`  // so it may have cut the node off
	ByFirewall     bool      `json:"firewall,omitempty"` // the firewall tries its rules, and alone decides on them
}

func trialKey(serverID string) string { return "trial." + serverID }

// ActiveTrial returns the node's recorded trial, and whether it is still running.
func (r *Runner) ActiveTrial(ctx context.Context, serverID string) (t Trial, active bool, err error) {
	if err := r.Store.JSONSetting(ctx, trialKey(serverID), &t); err != nil {
		return t, false, err
	}
	return t, r.Now().Before(t.Until), nil
}

// RecordTrial records the trial that a node is about to start.
func (r *Runner) RecordTrial(ctx context.Context, serverID string, t Trial) error {
	return r.Store.SetJSONSetting(ctx, trialKey(serverID), t)
}

func (r *Runner) ClearTrial(ctx context.Context, serverID string) error {
	if _, active, err := r.ActiveTrial(ctx, serverID); err != nil || !active {
		return err
	}
	return r.Store.SetSetting(ctx, trialKey(serverID), "")
}

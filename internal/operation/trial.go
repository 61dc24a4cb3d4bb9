package operation

import (
	"context"
	"encoding/json"
	"time"
)

// Trial is a machine config that a node runs for a while, and then takes back by itself. Until then nobody may rehearse another one, or
// try a second one: Talos would keep the first for good.
type Trial struct {
	Until     time.Time `json:"until"`
	Operation string    `json:"operation"` // that began it
	Patch     string    `json:"patch,omitempty"`
	Layer     string    `json:"layer,omitempty"`   // that the patch is saved in if the node keeps it, as people call it
	Network   bool      `json:"network,omitempty"` // it changes the network, and may have cut the node off
}

func trialKey(serverID string) string { return "trial." + serverID }

// TrialOf is what a node tries at this moment; false: nothing that we know of.
func (o *Runner) TrialOf(ctx context.Context, serverID string) (t Trial, trying bool, err error) {
	text, err := o.Store.Setting(ctx, trialKey(serverID))
	if err != nil || text == "" {
		return t, false, err
	}
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return t, false, err
	}
	return t, o.Now().Before(t.Until), nil
}

// BeginTrial notes what a node is about to try.
func (o *Runner) BeginTrial(ctx context.Context, serverID string, t Trial) error {
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return o.Store.SetSetting(ctx, trialKey(serverID), string(text))
}

// EndTrial notes that a node tries nothing any more.
func (o *Runner) EndTrial(ctx context.Context, serverID string) error {
	if _, trying, err := o.TrialOf(ctx, serverID); err != nil || !trying {
		return err
	}
	return o.Store.SetSetting(ctx, trialKey(serverID), "")
}

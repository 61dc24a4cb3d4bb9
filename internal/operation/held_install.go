package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A successor's install can start before its predecessor has left, so that its questions and refusals come while nothing is lost
// yet. It pauses at HoldStep, with its disks unchanged, until the replacement that started it reaches ReleaseStep.
const (
	HoldStep    = "wait for the old server to leave"
	ReleaseStep = "install the new server"
)

// HeldInstall is the input of a successor's install. If Held is set, the install pauses at HoldStep.
type HeldInstall struct {
	Held     bool           `json:"held,omitempty"`
	Delivery fleet.Delivery `json:"delivery,omitempty"` // as in install.Options
}

// holdPollInterval is how often a held install checks its replacement, which also wakes it.
const holdPollInterval = 15 * time.Second

// HoldSteps returns the step that pauses a HeldInstall. It returns no steps for other installs.
func (r *Runner) HoldSteps(run *workflow.Run) ([]workflow.Step, error) {
	var input HeldInstall
	if err := run.Input(&input); err != nil || !input.Held {
		return nil, err
	}
	return []workflow.Step{{Name: HoldStep, Do: r.waitForRelease}}, nil
}

func (r *Runner) waitForRelease(ctx context.Context, run *workflow.Run) error {
	parent, err := r.Store.Operation(ctx, run.Operation().ParentID)
	if err != nil || parent.Step == ReleaseStep {
		return err
	}
	if parent.State.IsFinal() {
		return r.Wait("replacement "+parent.ID+", which has stopped, to be retried", WakeFallbackInterval)
	}
	return r.Wait("the old server to leave the cluster", holdPollInterval)
}

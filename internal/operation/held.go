package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The install of a successor can begin before its predecessor has left, so that its questions and refusals come while nothing is lost.
// It stops at HoldStep, with its disks unchanged, until the replacement that started it has reached ReleaseStep.
const (
	HoldStep    = "wait for the old server to leave"
	ReleaseStep = "install the new server"
)

// HeldInstall is the input of such an install.
type HeldInstall struct {
	Held bool `json:"held,omitempty"`
}

// holdLook is how often a held install looks at its replacement, which also wakes it.
const holdLook = 15 * time.Second

// Hold returns the steps that hold an install back: none, unless it was started as a HeldInstall.
func (o *Runner) Hold(run *workflow.Run) ([]workflow.Step, error) {
	var input HeldInstall
	if err := run.Input(&input); err != nil || !input.Held {
		return nil, err
	}
	return []workflow.Step{{Name: HoldStep, Do: o.awaitRelease}}, nil
}

func (o *Runner) awaitRelease(ctx context.Context, run *workflow.Run) error {
	parent, err := o.Store.Operation(ctx, run.Operation().ParentID)
	if err != nil || parent.Step == ReleaseStep {
		return err
	}
	if parent.State.IsFinal() {
		return workflow.Wait("replacement "+parent.ID+", which has stopped, to be tried again", o.Paced(WakeLook))
	}
	return workflow.Wait("the old server to leave the cluster", o.Paced(holdLook))
}

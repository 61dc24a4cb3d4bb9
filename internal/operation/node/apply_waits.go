package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// inert names what a node has and runs once it is given the config, but follows after its next boot only.
func (l *outlook) inert() []string {
	if l.how != talos.AtOnce || !l.later() {
		return nil
	}
	return l.Verdict.ChangesAfterReboot()
}

// noteWaiting notes what was inert when the node was given its config: nobody can see that on the node.
func (o *Operations) noteWaiting(ctx context.Context, run *workflow.Run, in operation.Request) error {
	a, err := appliedIn(run)
	if err != nil || len(a.Later) == 0 {
		return err
	}
	boot, err := o.BootID(ctx, in.Server)
	if err != nil {
		return o.notNow(in, err)
	}

	was := in.Server.PendingReboot
	waits := fleet.PendingReboot{BootID: boot, Since: o.Now().UTC()}
	if was.BootID == boot && !was.Staged {
		waits.Since, waits.Settings = was.Since, slices.Clone(was.Settings)
	}
	for _, name := range a.Later {
		if !slices.Contains(waits.Settings, name) {
			waits.Settings = append(waits.Settings, name)
		}
	}
	return o.Store.SetAtReboot(ctx, in.Server.ID, was, waits)
}

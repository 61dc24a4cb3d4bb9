package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// deferredSettings lists the settings that are applied at once but take effect only at the next boot.
func (plan *applyPlan) deferredSettings() []string {
	if plan.mode != talos.ApplyNow || !plan.leavesRebootPending() {
		return nil
	}
	return plan.Prediction.ChangesAfterReboot()
}

// recordPendingReboot records the deferred settings, because the node itself does not show them.
func (o *Operations) recordPendingReboot(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := applyKey.Get(run)
	if err != nil || len(state.DeferredSettings) == 0 {
		return err
	}
	boot, err := o.BootID(ctx, req.Server)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}

	previous := req.Server.PendingReboot
	pending := fleet.PendingReboot{BootID: boot, Since: o.Now().UTC()}
	if previous.BootID == boot && !previous.Staged {
		pending.Since, pending.Settings = previous.Since, slices.Clone(previous.Settings)
	}
	pending.Settings = lists.Union(pending.Settings, state.DeferredSettings)
	return o.Store.SetPendingReboot(ctx, req.Server.ID, previous, pending)
}

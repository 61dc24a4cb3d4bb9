package operation

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos cannot tell that a config was made from an older one, so of two writers the later undoes the earlier. An update of the
// firewall cannot wait until a server is free: the install or the apply on it may be waiting for the firewall. So it works
// between their steps. It takes the lock and then leaves out the servers on which a step runs; any later step sees the lock.

func configsLockKey(clusterID string) string { return "configs." + clusterID }

const configsLockInterval = time.Second

// WithConfigsLocked calls do while no step starts in the operation's cluster. isBusy reports whether a step that began earlier may
// still write the machine config of a server.
func (r *Runner) WithConfigsLocked(ctx context.Context, run *workflow.Run, do func(isBusy func(serverID string) bool) error) error {
	clusterID := run.Operation().ClusterID
	if err := r.Store.SetSetting(ctx, configsLockKey(clusterID), run.ID()); err != nil {
		return err
	}
	defer func() { // if this fails, the lock ends with the step
		_, _ = r.Store.CompareAndSwapSetting(context.WithoutCancel(ctx), configsLockKey(clusterID), run.ID(), "")
	}()

	running, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, States: []fleet.OperationState{fleet.Running}})
	if err != nil {
		return err
	}
	return do(func(serverID string) bool {
		return slices.ContainsFunc(running, func(op fleet.Operation) bool {
			return op.ID != run.ID() && !verb.ByKind(op.Kind).ReadOnly && (op.ServerID == serverID || op.ServerID == "")
		})
	})
}

// waitingForConfigsLock returns the steps, each of which first waits while another operation holds the lock.
func (r *Runner) waitingForConfigsLock(steps []workflow.Step) []workflow.Step {
	steps = slices.Clone(steps)
	for i, step := range steps {
		steps[i].Do = func(ctx context.Context, run *workflow.Run) error {
			_, holder, err := r.lockHolder(ctx, configsLockKey(run.Operation().ClusterID))
			if err != nil {
				return err
			}
			if holder != nil && holder.ID != run.ID() && holder.State == fleet.Running {
				return r.Wait("the firewall update to finish on some nodes", configsLockInterval)
			}
			return step.Do(ctx, run)
		}
	}
	return steps
}

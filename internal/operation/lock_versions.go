package operation

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// LockVersions lets one operation at a time change a cluster's versions, so that Talos, Kubernetes and extensions never
// change together. The lock is held until the operation ends, and its child operations share it.
func (r *Runner) LockVersions(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	lockKey := versionsLockKey(cluster)
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := r.Store.Setting(ctx, lockKey)
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return r.acquireLock(ctx, run, lockKey, "the other upgrade of "+cluster.Name+" to finish", func(fleet.Operation) error { return nil })
}

// CheckVersionsUnlocked refuses while an operation holds the lock of LockVersions. An operation on a server must not wait for that
// lock, because its holder may be waiting for the server.
func (r *Runner) CheckVersionsUnlocked(ctx context.Context, cluster fleet.Cluster) error {
	_, holder, err := r.lockHolder(ctx, versionsLockKey(cluster))
	if err != nil || holder == nil || holder.State.IsFinal() {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "cluster %s is busy with operation %s (%s)", cluster.Name, holder.ID, verb.ByKind(holder.Kind).Noun).
		WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", holder.ID))
}

func versionsLockKey(c fleet.Cluster) string { return "versions." + c.ID }

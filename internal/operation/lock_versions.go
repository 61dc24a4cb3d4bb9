package operation

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// LockVersions lets one operation at a time change a cluster's versions, so that Talos and Kubernetes are never upgraded
// together. The lock is held until the operation ends, and its child operations share it.
func (r *Runner) LockVersions(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	lockKey := "versions." + cluster.ID
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := r.Store.Setting(ctx, lockKey)
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return r.acquireLock(ctx, run, lockKey, "the other upgrade of "+cluster.Name+" to end", func(fleet.Operation) error { return nil })
}

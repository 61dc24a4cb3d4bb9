package operation

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// TakeVersions lets one operation at a time change the versions that a cluster runs, until it is over: Talos and Kubernetes are never upgraded
// together. What a larger upgrade begins has its place.
func (o *Runner) TakeVersions(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	place := "versions." + cluster.ID
	if parent := run.Operation().ParentID; parent != "" {
		holder, err := o.Store.Setting(ctx, place)
		if err != nil || strings.HasPrefix(holder, parent+" ") {
			return err
		}
	}
	return o.takeOnly(ctx, run, place, "the other upgrade of "+cluster.Name+" to end", func(fleet.Operation) error { return nil })
}

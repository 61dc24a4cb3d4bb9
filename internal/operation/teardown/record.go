package teardown

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// resetClusterRecord lets the next servers form a new cluster. Otherwise they would try to join the destroyed one.
func (o *clusters) resetClusterRecord(ctx context.Context, run *workflow.Run, req destroyClusterRequest) error {
	if err := o.Store.ResetCluster(ctx, req.Cluster); err != nil {
		return err
	}
	if !req.Options.DeleteRecord && req.Cluster.Endpoint != fleet.PendingEndpoint {
		run.Log(ctx, "the record of %s is ready for a new cluster; the old endpoint was %s", req.Cluster.Name, req.Cluster.Endpoint)
	}
	return nil
}

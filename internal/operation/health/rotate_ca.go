package health

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// caRotationFaults reports a CA rotation that was left unfinished.
func caRotationFaults(ctx context.Context, r *operation.Runner, cluster fleet.Cluster) ([]fleet.Fault, error) {
	unfinished, _, err := machineconfig.CARotationState(&cluster)
	if err != nil || len(unfinished) == 0 {
		return nil, err
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: cluster.ID, Kind: verb.RotateCA.Kind, Active: true, Limit: 1})
	if err != nil || len(active) > 0 {
		return nil, err
	}
	return []fleet.Fault{{
		Check: fleet.FaultAccess + " authorities", Reason: "its CA rotation is not finished: nodes trust both the old and the new CAs",
		Hint: fleet.Advicef("finish it: %s", operation.FinishRotationCommand(cluster, unfinished)),
	}}, nil
}

package health

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

// recoveryFaults reports a cluster whose recovery has given up its control planes, and has then stopped. It may have no
// node left that could fail a check.
func recoveryFaults(ctx context.Context, r *operation.Runner, c fleet.Cluster) ([]fleet.Fault, error) {
	if isRebuilding, err := r.Store.IsRebuilding(ctx, c); err != nil || !isRebuilding {
		return nil, err
	}
	active, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Recover.Kind, Active: true})
	if err != nil || len(active) > 0 {
		return nil, err
	}
	return []fleet.Fault{{
		Check: fleet.FaultRecovery, Urgent: true, Reason: "the cluster is down, because its recovery has stopped before etcd was restored",
		Hint: fleet.Advicef("continue it: %s", fleet.Command("cluster recover", c.Name, "--identity", "FILE")),
	}}, nil
}

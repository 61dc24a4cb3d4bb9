package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// checkNotDestroyedSince refuses to retry an operation from before its cluster was destroyed. It was confirmed for that
// cluster, and would act on a new one with the same record.
func (r *Runner) checkNotDestroyedSince(ctx context.Context, op fleet.Operation) error {
	if op.ClusterID == "" || op.State == fleet.Succeeded {
		return nil
	}
	later, err := r.Store.Operations(ctx, store.OperationFilter{
		ClusterID: op.ClusterID, Kind: verb.DestroyCluster.Kind, States: []fleet.OperationState{fleet.Succeeded},
		FinishedSince: op.CreatedAt, Limit: 1,
	})
	if err != nil || len(later) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Refused, "the cluster of operation %s was destroyed after it started", op.ID).
		WithHint("start a new operation instead")
}

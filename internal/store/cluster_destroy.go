package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// endedByDestroySQL matches a failed operation whose cluster was destroyed afterwards. It needs no more attention.
const endedByDestroySQL = `operations.state = 'failed' AND EXISTS (SELECT 1 FROM "operations" later
	WHERE later.server_id = '' AND later.cluster_id = operations.cluster_id AND later.kind = 'cluster.destroy'
	AND later.state = 'succeeded' AND later.finished_at > operations.finished_at)`

// CheckNotBeingDestroyed returns a fleet.Conflict error while a cluster is being destroyed. A destruction that still waits
// for confirmation or approval does not count.
func (s *Store) CheckNotBeingDestroyed(ctx context.Context, clusterID string) error {
	return checkNotBeingDestroyed(ctx, s.reader, clusterID)
}

func checkNotBeingDestroyed(ctx context.Context, q queryer, clusterID string) error {
	ids, err := queryAll(ctx, q, scanText, `SELECT id FROM operations WHERE server_id = '' AND cluster_id = $1
		AND kind = 'cluster.destroy' AND state IN ('pending', 'running', 'waiting')`, clusterID)
	if err != nil || len(ids) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "the cluster is being destroyed (operation %s)", ids[0]).
		WithHint("try again when that operation has finished")
}

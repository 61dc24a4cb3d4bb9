package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// ClustersOfConfig returns the IDs of all clusters that use a config, whatever the scope of ctx.
func (s *Store) ClustersOfConfig(ctx context.Context, id string) ([]string, error) {
	return s.clustersUsing(ctx, "config_id", id)
}

// ClustersOfSchematic returns the IDs of all clusters that use a schematic, whatever the scope of ctx.
func (s *Store) ClustersOfSchematic(ctx context.Context, id string) ([]string, error) {
	return s.clustersUsing(ctx, "schematic_id", id)
}

func (s *Store) clustersUsing(ctx context.Context, column, id string) ([]string, error) {
	ids, err := queryAll(rights.Unscoped(ctx), s.reader, scanText, `
		SELECT id FROM clusters WHERE `+column+` = $1 UNION SELECT cluster_id FROM servers WHERE `+column+` = $1 AND cluster_id IS NOT NULL
		UNION SELECT cluster_id FROM worker_groups WHERE `+column+` = $1`, id)
	return ids, s.wrapError("find the clusters that use "+id, err)
}

// VisibleServers returns the IDs of the servers in a limited scope, each with the time from which it has been in its cluster. That
// time is zero if no event says so. The result is nil for the whole fleet.
func (s *Store) VisibleServers(ctx context.Context) (map[string]time.Time, error) {
	if !rights.ScopeOf(ctx).Limited {
		return nil, nil
	}
	type joined struct {
		id string
		at time.Time
	}
	all, err := queryAll(ctx, s.reader, func(r row) (j joined, err error) {
		err = r.Scan(&j.id, timeAdapter{&j.at})
		return j, err
	}, `
		SELECT id, COALESCE((SELECT MAX(at) FROM "events" other WHERE other.target_id = servers.id AND other.cluster_id <> servers.cluster_id), 0)
		FROM servers`)
	since := make(map[string]time.Time, len(all))
	for _, j := range all {
		since[j.id] = j.at
	}
	return since, s.wrapError("list the visible servers", err)
}

package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/rights"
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
		SELECT id FROM clusters WHERE `+column+` = $1 UNION SELECT cluster_id FROM servers WHERE `+column+` = $1 AND cluster_id IS NOT NULL`, id)
	return ids, s.wrapError("look which clusters use "+id, err)
}

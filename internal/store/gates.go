package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const gateColumns = `cluster_id, name, gate, created_at`

func scanGate(r row) (g fleet.Gate, err error) {
	var cluster, name string
	err = r.Scan(&cluster, &name, jsonAdapter{&g}, timeAdapter{&g.CreatedAt})
	g.ClusterID, g.Name = cluster, name
	return g, err
}

// Gates lists a cluster's gates, sorted by name.
func (s *Store) Gates(ctx context.Context, clusterID string) ([]fleet.Gate, error) {
	all, err := queryAll(ctx, s.reader, scanGate, `SELECT `+gateColumns+` FROM gates WHERE cluster_id = $1 ORDER BY name`, clusterID)
	return all, s.wrapError("list gates", err)
}

// SetGate inserts a gate, or replaces the gate of the same name.
func (s *Store) SetGate(ctx context.Context, g fleet.Gate) error {
	err := s.write(ctx, "write gate "+g.Name, func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO gates (cluster_id, name, gate, created_at) VALUES ($1, $2, $3, $4)
			ON CONFLICT (cluster_id, name) DO UPDATE SET gate = excluded.gate`, g.ClusterID, g.Name, mustJSON(g), toMicros(s.now()))
		t.markChanged("gates", g.ClusterID)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", g.ClusterID)
	}
	return err
}

// RemoveGate deletes a gate. The error is fleet.NotFound if it does not exist.
func (s *Store) RemoveGate(ctx context.Context, clusterID, name string) error {
	return s.write(ctx, "remove gate "+name, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM gates WHERE cluster_id = $1 AND name = $2`, clusterID, name))
		t.markChanged("gates", clusterID)
		return requireRow(n, err, "gate", name)
	})
}

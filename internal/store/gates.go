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
	return s.Edit(ctx, "write gate "+g.Name, nil, func(e *Edit) error { return e.SetGate(ctx, g) })
}

// SetGate is like Store.SetGate, within the edit.
func (e *Edit) SetGate(ctx context.Context, g fleet.Gate) error {
	e.t.watch(ctx, "gates", g.ClusterID)
	_, err := e.t.ExecContext(ctx, `INSERT INTO gates (cluster_id, name, gate, created_at) VALUES ($1, $2, $3, $4)
		ON CONFLICT (cluster_id, name) DO UPDATE SET gate = excluded.gate`, g.ClusterID, g.Name, mustJSON(g), toMicros(e.s.now()))
	e.t.markChanged("gates", g.ClusterID)
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", g.ClusterID)
	}
	return err
}

// RemoveGate deletes a gate. The error is fleet.NotFound if it does not exist.
func (s *Store) RemoveGate(ctx context.Context, clusterID, name string) error {
	return s.Edit(ctx, "remove gate "+name, nil, func(e *Edit) error { return e.RemoveGate(ctx, clusterID, name) })
}

// RemoveGate is like Store.RemoveGate, within the edit.
func (e *Edit) RemoveGate(ctx context.Context, clusterID, name string) error {
	e.t.watch(ctx, "gates", clusterID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM gates WHERE cluster_id = $1 AND name = $2`, clusterID, name))
	e.t.markChanged("gates", clusterID)
	return requireRow(n, err, "gate", name)
}

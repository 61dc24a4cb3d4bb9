package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SetLost records that a server was given up as lost. The zero value takes that back.
func (s *Store) SetLost(ctx context.Context, id string, loss fleet.Loss) error {
	return s.write(ctx, "note the loss of server "+id, func(t *tx) error { return setLost(ctx, t, id, loss) })
}

// SetLost is Store.SetLost as a part of an edit.
func (e *Edit) SetLost(ctx context.Context, id string, loss fleet.Loss) error {
	return setLost(ctx, e.t, id, loss)
}

func setLost(ctx context.Context, t *tx, id string, loss fleet.Loss) error {
	n, err := affected(t.ExecContext(ctx, `UPDATE servers SET lost_at = $2, lost_cluster_id = $3, lost_role = $4, lost_hostname = $5 WHERE id = $1`,
		id, micros(loss.At), loss.ClusterID, loss.Role, loss.Hostname))
	t.told("servers", id)
	return one(n, err, "server", id)
}

package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func lostRecordColumns(l *fleet.LostRecord) columns {
	return columns{
		{"lost_at", timeAdapter{&l.At}},
		{"lost_cluster_id", &l.ClusterID},
		{"lost_role", &l.Role},
		{"lost_hostname", &l.Hostname},
	}
}

// SetLost records that a server was given up as lost. The zero value clears that.
func (s *Store) SetLost(ctx context.Context, id string, loss fleet.LostRecord) error {
	return s.write(ctx, "record the loss of server "+id, func(t *tx) error { return setLost(ctx, t, id, loss) })
}

// SetLost is like Store.SetLost, within the edit.
func (e *Edit) SetLost(ctx context.Context, id string, loss fleet.LostRecord) error {
	return setLost(ctx, e.t, id, loss)
}

func setLost(ctx context.Context, t *tx, id string, loss fleet.LostRecord) error {
	n, err := t.update(ctx, "servers", id, lostRecordColumns(&loss))
	t.markChangedForReaders("servers", id)
	return requireRow(n, err, "server", id)
}

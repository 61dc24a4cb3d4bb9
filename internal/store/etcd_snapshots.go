package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// snapshotRetention is how long a snapshot is kept. An unfinished one is deleted after snapshotWriteTimeout.
	snapshotRetention    = 14 * 24 * time.Hour
	snapshotWriteTimeout = 6 * time.Hour
)

// SaveEtcdSnapshot stores all of data and returns the snapshot with its ID. The snapshot becomes visible only once it is complete.
func (s *Store) SaveEtcdSnapshot(ctx context.Context, snapshot fleet.EtcdSnapshot, data io.Reader) (fleet.EtcdSnapshot, error) {
	snapshot.ID, snapshot.MadeAt = fleet.NewID(), s.now().UTC()
	if err := s.insertSnapshotRow(ctx, snapshot); err != nil {
		return snapshot, err
	}

	size, err := s.writePieces(ctx, snapshotPieces(snapshot.ID), data)
	if err != nil {
		return snapshot, err
	}

	snapshot.Size = size
	return snapshot, s.write(ctx, "store an etcd snapshot", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE etcd_snapshots SET size = $2 WHERE id = $1`, snapshot.ID, size))
		if err == nil && n == 0 {
			return snapshotNotFoundError(snapshot.ID)
		}
		return err
	})
}

func (s *Store) insertSnapshotRow(ctx context.Context, snapshot fleet.EtcdSnapshot) error {
	snapshot.Size = 0 // marks it as incomplete
	return s.write(ctx, "store an etcd snapshot", func(t *tx) error {
		return t.insert(ctx, "etcd_snapshots", snapshotColumns(&snapshot))
	})
}

// pruneSnapshots deletes expired snapshots, unless their cluster has an active operation, or its last recovery stopped while
// there was no etcd. They may then be all that is left of the cluster.
func (s *Store) pruneSnapshots(ctx context.Context) error {
	return s.write(ctx, "delete old etcd snapshots", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM etcd_snapshots WHERE (made_at < $1 OR size = 0 AND made_at < $2)
			AND NOT EXISTS (SELECT 1 FROM operations WHERE operations.cluster_id = etcd_snapshots.cluster_id AND server_id = ''
				AND (state NOT IN ('succeeded', 'failed', 'cancelled') OR state <> 'succeeded' AND kind = 'cluster.recover' AND `+isLatestSQL+`
					AND step IN ('delete the data of etcd', 'start etcd from the snapshot', 'wait for etcd',
						'fence the lost servers', 'add control planes')))`,
			toMicros(s.now().Add(-snapshotRetention)), toMicros(s.now().Add(-snapshotWriteTimeout)))
		return err
	})
}

func snapshotPieces(id string) pieces {
	return pieces{"etcd_snapshot_pieces", columns{{"snapshot_id", id}}, "the etcd snapshot"}
}

// EtcdSnapshots lists a cluster's snapshots, newest first.
func (s *Store) EtcdSnapshots(ctx context.Context, clusterID string) ([]fleet.EtcdSnapshot, error) {
	all, err := selectAll(ctx, s.reader, snapshotColumns, `etcd_snapshots WHERE cluster_id = $1 AND size > 0 ORDER BY made_at DESC, id DESC`, clusterID)
	return all, s.wrapError("list etcd snapshots", err)
}

// EtcdSnapshot returns a snapshot's record. The error is fleet.NotFound once it has been pruned.
func (s *Store) EtcdSnapshot(ctx context.Context, id string) (fleet.EtcdSnapshot, error) {
	all, err := selectAll(ctx, s.reader, snapshotColumns, `etcd_snapshots WHERE id = $1 AND size > 0`, id)
	return firstRow(all, s.wrapError("read an etcd snapshot", err), snapshotNotFoundError(id))
}

func snapshotNotFoundError(id string) error {
	return fleet.Errorf(fleet.NotFound, "etcd snapshot %s not found: snapshots are kept for %s", id, fleet.FormatDuration(snapshotRetention))
}

func snapshotColumns(snapshot *fleet.EtcdSnapshot) columns {
	return columns{
		{"id", &snapshot.ID},
		{"cluster_id", &snapshot.ClusterID},
		{"source", &snapshot.Source},
		{"revision", &snapshot.Revision},
		{"size", &snapshot.Size},
		{"hashed", intBool{&snapshot.HasChecksum}},
		{"made_at", timeAdapter{&snapshot.MadeAt}},
		{"taken_at", timeAdapter{&snapshot.TakenAt}},
		{"members", jsonAdapter{&snapshot.Members}},
	}
}

// intBool adapts a bool that is stored as 0 or 1.
type intBool struct{ b *bool }

func (i intBool) Scan(v any) error {
	var n sql.NullInt64
	err := n.Scan(v)
	*i.b = n.Int64 != 0
	return err
}

func (i intBool) Value() (driver.Value, error) {
	if *i.b {
		return int64(1), nil
	}
	return int64(0), nil
}

// OpenEtcdSnapshot returns a reader that loads the snapshot's data piece by piece.
func (s *Store) OpenEtcdSnapshot(ctx context.Context, snapshot fleet.EtcdSnapshot) io.Reader {
	return &pieceReader{ctx: ctx, store: s, pieces: snapshotPieces(snapshot.ID), left: snapshot.Size, missing: snapshotNotFoundError(snapshot.ID)}
}

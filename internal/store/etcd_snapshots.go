package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A snapshot of etcd has hundreds of megabytes: it is kept in pieces, each written and read by itself, so that others can work on the
// database meanwhile.

const (
	pieceSize = 1 << 20
	// snapshotsKept is for how long a snapshot stays after it was made, snapshotWriting how long it may take to write one.
	snapshotsKept   = 14 * 24 * time.Hour
	snapshotWriting = 6 * time.Hour
)

// KeepEtcdSnapshot stores a snapshot, whose data is read to its end, and gives it with its id. It is there when this has returned: one that
// was cut off is not.
func (s *Store) KeepEtcdSnapshot(ctx context.Context, snapshot fleet.EtcdSnapshot, data io.Reader) (fleet.EtcdSnapshot, error) {
	snapshot.ID, snapshot.MadeAt = fleet.NewID(), s.now().UTC()
	if err := s.beginSnapshot(ctx, snapshot); err != nil {
		return snapshot, err
	}

	size, piece, part := int64(0), 0, make([]byte, pieceSize)
	for {
		n, err := io.ReadFull(data, part)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return snapshot, fmt.Errorf("read the snapshot of etcd: %w", err)
		}
		if n == 0 {
			break
		}
		if err := s.keepPiece(ctx, snapshot.ID, piece, part[:n]); err != nil {
			return snapshot, err
		}
		size, piece = size+int64(n), piece+1
	}

	snapshot.Size = size
	return snapshot, s.write(ctx, "keep a snapshot of etcd", func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE etcd_snapshots SET size = $2 WHERE id = $1`, snapshot.ID, size))
		if err == nil && n == 0 {
			return noSnapshot(snapshot.ID)
		}
		return err
	})
}

func (s *Store) beginSnapshot(ctx context.Context, snapshot fleet.EtcdSnapshot) error {
	snapshot.Size = 0 // marks it as incomplete
	return s.write(ctx, "keep a snapshot of etcd", func(t *tx) error {
		return t.insert(ctx, "etcd_snapshots", snapshotColumns(&snapshot))
	})
}

// pruneSnapshots deletes those whose time is up, unless something is done to their cluster, or its last recovery stopped while there was no etcd: all that
// is left of the cluster may be in them.
func (s *Store) pruneSnapshots(ctx context.Context) error {
	return s.write(ctx, "delete old snapshots of etcd", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM etcd_snapshots WHERE (made_at < $1 OR size = 0 AND made_at < $2)
			AND NOT EXISTS (SELECT 1 FROM operations WHERE operations.cluster_id = etcd_snapshots.cluster_id AND server_id = ''
				AND (state NOT IN ('succeeded', 'failed', 'cancelled') OR state <> 'succeeded' AND kind = 'cluster.recover' AND `+nothingNewer+`
					AND step IN ('delete the data of etcd', 'start etcd from the snapshot', 'wait for etcd')))`,
			micros(s.now().Add(-snapshotsKept)), micros(s.now().Add(-snapshotWriting)))
		return err
	})
}

func (s *Store) keepPiece(ctx context.Context, id string, piece int, data []byte) error {
	sealed := s.seal(data, "etcd_snapshot_pieces", "data", pieceKey(id, piece))
	return s.write(ctx, "keep a snapshot of etcd", func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO etcd_snapshot_pieces (snapshot_id, piece, data) VALUES ($1, $2, $3)`, id, piece, sealed)
		return err
	})
}

func pieceKey(id string, piece int) string { return fmt.Sprintf("%s/%d", id, piece) }

// EtcdSnapshots lists the snapshots of a cluster, the newest first.
func (s *Store) EtcdSnapshots(ctx context.Context, clusterID string) ([]fleet.EtcdSnapshot, error) {
	all, err := selectAll(ctx, s.reader, snapshotColumns, `etcd_snapshots WHERE cluster_id = $1 AND size > 0 ORDER BY made_at DESC, id DESC`, clusterID)
	return all, s.explain("list the snapshots of etcd", err)
}

// EtcdSnapshot reads what is known of a snapshot; fleet.NotFound when its time is up.
func (s *Store) EtcdSnapshot(ctx context.Context, id string) (fleet.EtcdSnapshot, error) {
	all, err := selectAll(ctx, s.reader, snapshotColumns, `etcd_snapshots WHERE id = $1 AND size > 0`, id)
	if err != nil {
		return fleet.EtcdSnapshot{}, s.explain("read a snapshot of etcd", err)
	}
	if len(all) == 0 {
		return fleet.EtcdSnapshot{}, noSnapshot(id)
	}
	return all[0], nil
}

func noSnapshot(id string) error {
	return fleet.Errorf(fleet.NotFound, "there is no snapshot %s of etcd: one is kept for %s", id, fleet.FormatDuration(snapshotsKept))
}

func snapshotColumns(e *fleet.EtcdSnapshot) columns {
	return columns{
		{"id", &e.ID},
		{"cluster_id", &e.ClusterID},
		{"source", &e.Source},
		{"revision", &e.Revision},
		{"size", &e.Size},
		{"hashed", intBool{&e.HasChecksum}},
		{"made_at", moment{&e.MadeAt}},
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

// OpenEtcdSnapshot reads the data of a snapshot, piece by piece.
func (s *Store) OpenEtcdSnapshot(ctx context.Context, snapshot fleet.EtcdSnapshot) io.Reader {
	return &pieces{ctx: ctx, store: s, snapshot: snapshot}
}

// pieces reads a snapshot. It ends early with an error only.
type pieces struct {
	ctx      context.Context //nolint:containedctx // that of whoever reads: io.Reader has none
	store    *Store
	snapshot fleet.EtcdSnapshot
	next     int
	read     int64
	part     []byte
}

func (p *pieces) Read(into []byte) (int, error) {
	if len(p.part) == 0 {
		if p.read == p.snapshot.Size {
			return 0, io.EOF
		}
		if err := p.load(); err != nil {
			return 0, err
		}
	}
	n := copy(into, p.part)
	p.part, p.read = p.part[n:], p.read+int64(n)
	return n, nil
}

func (p *pieces) load() error {
	key := pieceKey(p.snapshot.ID, p.next)
	all, err := list(p.ctx, p.store.reader, func(r row) (data []byte, err error) {
		return data, r.Scan(p.store.sealed(&data, "etcd_snapshot_pieces", "data", &key))
	}, `SELECT data FROM etcd_snapshot_pieces WHERE snapshot_id = $1 AND piece = $2`, p.snapshot.ID, p.next)
	if err != nil {
		return p.store.explain("read a snapshot of etcd", err)
	}
	if len(all) == 0 {
		return noSnapshot(p.snapshot.ID)
	}
	p.part, p.next = all[0], p.next+1
	return nil
}

package store

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BackupPlan returns a cluster's backup plan. Its Destination is empty if none was set.
func (s *Store) BackupPlan(ctx context.Context, clusterID string) (p fleet.BackupPlan, err error) {
	id := clusterID
	all, err := queryAll(ctx, s.reader, func(r row) (text []byte, err error) {
		return text, r.Scan(s.scanSealed(&text, "backup_plans", "plan", &id))
	}, `SELECT plan FROM backup_plans WHERE cluster_id = $1`, clusterID)
	if err == nil && len(all) > 0 {
		err = json.Unmarshal(all[0], &p)
	}
	p.ClusterID = clusterID
	return p, s.wrapError("read the plan for backups", err)
}

func (s *Store) SetBackupPlan(ctx context.Context, p fleet.BackupPlan) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	err = s.write(ctx, "write the plan for backups", func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO backup_plans (cluster_id, plan) VALUES ($1, $2) ON CONFLICT (cluster_id) DO UPDATE SET plan = excluded.plan`,
			p.ClusterID, s.seal(text, "backup_plans", "plan", p.ClusterID))
		t.markChanged("backups", p.ClusterID)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", p.ClusterID)
	}
	return err
}

func scanBackup(r row) (b fleet.Backup, err error) {
	var id, cluster string
	err = r.Scan(&id, &cluster, jsonAdapter{&b}, timeAdapter{&b.At})
	b.ID, b.ClusterID = id, cluster
	return b, err
}

// Backups lists a cluster's backups, newest first.
func (s *Store) Backups(ctx context.Context, clusterID string) ([]fleet.Backup, error) {
	all, err := queryAll(ctx, s.reader, scanBackup, `SELECT id, cluster_id, what, at FROM backups WHERE cluster_id = $1 ORDER BY at DESC, id DESC`, clusterID)
	return all, s.wrapError("list backups", err)
}

// AddBackup records a backup. An existing record with the same ID is left unchanged.
func (s *Store) AddBackup(ctx context.Context, b fleet.Backup) error {
	err := s.write(ctx, "note a backup", func(t *tx) error {
		_, err := t.ExecContext(ctx, `INSERT INTO backups (id, cluster_id, what, at) VALUES ($1, $2, $3, $4) ON CONFLICT (id) DO NOTHING`, b.ID, b.ClusterID, mustJSON(b), toMicros(b.At))
		t.markChanged("backups", b.ClusterID)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", b.ClusterID)
	}
	return err
}

// RemoveBackup deletes the record of a backup whose file is gone.
func (s *Store) RemoveBackup(ctx context.Context, b fleet.Backup) error {
	return s.write(ctx, "forget a backup", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM backups WHERE id = $1`, b.ID)
		t.markChanged("backups", b.ClusterID)
		return err
	})
}

// maxDrills is how many drills are kept for each cluster.
const maxDrills = 100

// Drills lists a cluster's drills, newest first.
func (s *Store) Drills(ctx context.Context, clusterID string) ([]fleet.Drill, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (d fleet.Drill, err error) {
		var id, cluster string
		err = r.Scan(&id, &cluster, jsonAdapter{&d}, timeAdapter{&d.At})
		d.ID, d.ClusterID = id, cluster
		return d, err
	}, `SELECT id, cluster_id, what, at FROM drills WHERE cluster_id = $1 ORDER BY at DESC, id DESC LIMIT $2`, clusterID, maxDrills)
	return all, s.wrapError("list drills", err)
}

// AddDrill records the result of a drill, and deletes drills beyond maxDrills.
func (s *Store) AddDrill(ctx context.Context, d fleet.Drill) error {
	err := s.write(ctx, "note a drill", func(t *tx) error {
		if _, err := t.ExecContext(ctx, `INSERT INTO drills (id, cluster_id, what, at) VALUES ($1, $2, $3, $4)`, d.ID, d.ClusterID, mustJSON(d), toMicros(d.At)); err != nil {
			return err
		}
		t.markChanged("backups", d.ClusterID)
		_, err := t.ExecContext(ctx, `DELETE FROM drills WHERE cluster_id = $1 AND id NOT IN (SELECT id FROM drills WHERE cluster_id = $1 ORDER BY at DESC, id DESC LIMIT $2)`,
			d.ClusterID, maxDrills)
		return err
	})
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", d.ClusterID)
	}
	return err
}

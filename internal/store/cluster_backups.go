package store

import (
	"context"
	"encoding/json"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (s *Store) scanBackupPlan(r row) (p fleet.BackupPlan, err error) {
	var text []byte
	if err := r.Scan(&p.ClusterID, s.scanSealed(&text, "backup_plans", "plan", &p.ClusterID)); err != nil {
		return p, err
	}
	err = json.Unmarshal(text, &p)
	return p, err
}

// BackupPlan returns a cluster's backup plan. Its Destination is empty if none was set.
func (s *Store) BackupPlan(ctx context.Context, clusterID string) (fleet.BackupPlan, error) {
	all, err := queryAll(ctx, s.reader, s.scanBackupPlan, `SELECT cluster_id, plan FROM backup_plans WHERE cluster_id = $1`, clusterID)
	if len(all) == 0 {
		return fleet.BackupPlan{ClusterID: clusterID}, s.wrapError("read the backup schedule", err)
	}
	return all[0], s.wrapError("read the backup schedule", err)
}

func (s *Store) SetBackupPlan(ctx context.Context, p fleet.BackupPlan) error {
	_, err := s.UpdateBackupPlan(ctx, p.ClusterID, func(fleet.BackupPlan) (fleet.BackupPlan, error) { return p, nil })
	return err
}

// UpdateBackupPlan replaces a cluster's backup plan with the result of change, atomically. change may run more than once.
func (s *Store) UpdateBackupPlan(ctx context.Context, clusterID string, change func(old fleet.BackupPlan) (fleet.BackupPlan, error)) (p fleet.BackupPlan, err error) {
	err = s.Edit(ctx, "save the backup schedule", nil, func(e *Edit) error {
		p, err = e.UpdateBackupPlan(ctx, clusterID, change)
		return err
	})
	return p, err
}

// UpdateBackupPlan is like Store.UpdateBackupPlan, within the edit.
func (e *Edit) UpdateBackupPlan(ctx context.Context, clusterID string, change func(old fleet.BackupPlan) (fleet.BackupPlan, error)) (p fleet.BackupPlan, err error) {
	sealPlan := func(p fleet.BackupPlan) any {
		return e.s.seal([]byte(mustJSON(p)), "backup_plans", "plan", clusterID)
	}
	// The update changes nothing. It locks the row, which may not have existed.
	old, err := e.s.scanBackupPlan(e.t.QueryRowContext(ctx, `INSERT INTO backup_plans (cluster_id, plan) VALUES ($1, $2)
		ON CONFLICT (cluster_id) DO UPDATE SET plan = backup_plans.plan RETURNING cluster_id, plan`, clusterID, sealPlan(fleet.BackupPlan{})))
	if isForeignKeyViolation(err) {
		return p, notFoundError("cluster", clusterID)
	}
	if err != nil {
		return p, err
	}
	if p, err = change(old); err != nil {
		return p, err
	}
	e.t.watch(ctx, "backup_plans", clusterID)
	_, err = e.t.ExecContext(ctx, `UPDATE backup_plans SET plan = $2 WHERE cluster_id = $1`, clusterID, sealPlan(p))
	e.t.markChanged("backups", clusterID)
	return p, err
}

func scanBackup(r row) (b fleet.Backup, err error) {
	var id, cluster string
	err = r.Scan(&id, &cluster, jsonAdapter{&b}, timeAdapter{&b.At})
	b.ID, b.ClusterID = id, cluster
	return b, err
}

// LastBackupTime returns the time of a cluster's newest backup, or the zero time.
func (s *Store) LastBackupTime(ctx context.Context, clusterID string) (at time.Time, err error) {
	const query = `SELECT COALESCE(MAX(at), 0) FROM backups WHERE cluster_id = $1`
	err = s.reader.QueryRowContext(ctx, query, clusterID).Scan(timeAdapter{&at})
	return at, s.wrapError("find the last backup", err)
}

// Backups lists a cluster's backups, newest first.
func (s *Store) Backups(ctx context.Context, clusterID string) ([]fleet.Backup, error) {
	all, err := queryAll(ctx, s.reader, scanBackup, `SELECT id, cluster_id, what, at FROM backups WHERE cluster_id = $1 ORDER BY at DESC, id DESC`, clusterID)
	return all, s.wrapError("list backups", err)
}

// AddBackup records a backup. An existing record with the same ID is left unchanged.
func (s *Store) AddBackup(ctx context.Context, b fleet.Backup) error {
	err := s.write(ctx, "record a backup", func(t *tx) error {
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
	return s.write(ctx, "remove a backup record", func(t *tx) error {
		_, err := t.ExecContext(ctx, `DELETE FROM backups WHERE id = $1`, b.ID)
		t.markChanged("backups", b.ClusterID)
		return err
	})
}

// maxDrills is how many drills are kept for each cluster.
const maxDrills = 100

func scanDrill(r row) (d fleet.Drill, err error) {
	var id, cluster string
	err = r.Scan(&id, &cluster, jsonAdapter{&d}, timeAdapter{&d.At})
	d.ID, d.ClusterID = id, cluster
	return d, err
}

// Drills lists a cluster's drills, newest first.
func (s *Store) Drills(ctx context.Context, clusterID string) ([]fleet.Drill, error) {
	all, err := queryAll(ctx, s.reader, scanDrill, `SELECT id, cluster_id, what, at FROM drills WHERE cluster_id = $1 ORDER BY at DESC, id DESC LIMIT $2`, clusterID, maxDrills)
	return all, s.wrapError("list restore tests", err)
}

// AddDrill records the result of a drill, and deletes drills beyond maxDrills.
func (s *Store) AddDrill(ctx context.Context, d fleet.Drill) error {
	err := s.write(ctx, "record a restore test", func(t *tx) error {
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

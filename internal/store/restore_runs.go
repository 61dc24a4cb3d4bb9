package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// RestoreRun returns a cluster's last restore run. Its StartedAt is zero if there was none.
func (s *Store) RestoreRun(ctx context.Context, clusterID string) (fleet.RestoreRun, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (run fleet.RestoreRun, err error) {
		err = r.Scan(jsonAdapter{&run}, timeAdapter{&run.AliveUntil}, &run.ClusterID)
		return run, err
	}, `SELECT what, alive_until, cluster_id FROM restore_runs WHERE cluster_id = $1`, clusterID)
	if len(all) == 0 {
		return fleet.RestoreRun{ClusterID: clusterID}, s.wrapError("read the restore test", err)
	}
	return all[0], s.wrapError("read the restore test", err)
}

// StartRestoreRun replaces a cluster's last restore run. It returns fleet.Conflict if that one is still running.
func (s *Store) StartRestoreRun(ctx context.Context, run fleet.RestoreRun) error {
	return s.write(ctx, "start a restore test", func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `INSERT INTO restore_runs (cluster_id, what, alive_until) VALUES ($1, $2, $3)
			ON CONFLICT (cluster_id) DO UPDATE SET what = excluded.what, alive_until = excluded.alive_until WHERE restore_runs.alive_until <= $4`,
			run.ClusterID, mustJSON(run), toMicros(run.AliveUntil), toMicros(run.StartedAt)))
		if err == nil && n == 0 {
			return fleet.Errorf(fleet.Conflict, "a restore test of this cluster is running").WithHint("wait for it to finish")
		}
		t.markChanged("backups", run.ClusterID)
		return err
	})
}

// UpdateRestoreRun writes the progress of a run that has started.
func (s *Store) UpdateRestoreRun(ctx context.Context, run fleet.RestoreRun) error {
	return s.write(ctx, "write the progress of a restore test", func(t *tx) error {
		_, err := t.ExecContext(ctx, `UPDATE restore_runs SET what = $2, alive_until = $3 WHERE cluster_id = $1`, run.ClusterID, mustJSON(run), toMicros(run.AliveUntil))
		t.markChanged("backups", run.ClusterID)
		return err
	})
}

package operation

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

const backupRetryDelay = 15 * time.Minute

func (r *Runner) StartBackupIfDue(ctx context.Context, c fleet.Cluster) error {
	p, err := r.Store.BackupPlan(ctx, c.ID)
	if err != nil || p.Interval == 0 || p.Destination == "" || c.BootstrappedAt.IsZero() {
		return err
	}
	last, err := r.LastBackupTime(ctx, c)
	if err != nil || fleet.Elapsed(r.Now(), last) < p.Interval {
		return err
	}
	attempts, err := r.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Backup.Kind, Limit: 1})
	if err != nil || len(attempts) > 0 && (!attempts[0].State.IsFinal() || fleet.Elapsed(r.Now(), attempts[0].CreatedAt) < min(p.Interval, backupRetryDelay)) {
		return err
	}
	_, err = r.Start(ctx, fleet.PolicyActor, verb.Backup.Kind, c.ID, nil)
	return err
}

// LastBackupTime returns when the cluster's newest backup was made, or the zero time.
func (r *Runner) LastBackupTime(ctx context.Context, c fleet.Cluster) (at time.Time, err error) {
	all, err := r.Store.Backups(ctx, c.ID)
	if all = fleet.MoveFutureDatedLast(all, r.Now()); len(all) > 0 {
		at = all[0].At
	}
	return at, err
}

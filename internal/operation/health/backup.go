package health

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// maxDrillAge is how old the last successful restore drill may be.
const maxDrillAge = 90 * 24 * time.Hour

// backupFaults reports an overdue backup, and a restore drill that has failed or is overdue.
func backupFaults(ctx context.Context, r *operation.Runner, c fleet.Cluster) ([]fleet.Fault, error) {
	p, err := r.Store.BackupPlan(ctx, c.ID)
	if err != nil || p.Interval == 0 {
		return nil, err
	}
	last, err := r.LastBackupTime(ctx, c)
	if err != nil {
		return nil, err
	}
	var all []fleet.Fault
	if fleet.Elapsed(r.Now(), last) >= 2*p.Interval {
		why := "it has no backup yet"
		if !last.IsZero() {
			why = fmt.Sprintf("its last backup is from %s, but one is scheduled every %s", last.UTC().Format("2006-01-02 15:04"), fleet.FormatDuration(p.Interval))
		}
		all = append(all, fleet.Fault{
			Check: fleet.FaultBackup, Reason: why, Detail: fleet.FaultDetail{Code: fleet.BackupOverdue, At: last},
			Hint: fleet.Advicef("run one to see why: %s", fleet.Command(verb.Backup.Command(), c.Name, "--wait")),
		})
	}
	if last.IsZero() {
		return all, nil
	}
	drills, err := r.Store.Drills(ctx, c.ID)
	if why, detail := drillProblem(c, drills, r.Now()); err == nil && why != "" {
		all = append(all, fleet.Fault{
			Check: fleet.FaultBackup + " drill", Reason: why, Detail: detail,
			Hint: fleet.Advicef("on a machine with the backup key: %s", fleet.Command("cluster backup drill", c.Name, "--identity=backups.key")),
		})
	}
	return all, err
}

// drillProblem explains why the cluster's backups are unproven, or returns "" if a recent drill passed. drills must be ordered
// newest first.
func drillProblem(c fleet.Cluster, drills []fleet.Drill, now time.Time) (string, fleet.FaultDetail) {
	passed := c.BootstrappedAt
	for _, d := range drills {
		if d.Result == fleet.DrillFailed {
			return fmt.Sprintf("its restore test on %s failed: %s", d.At.UTC().Format("2006-01-02 15:04"), d.Reason),
				fleet.FaultDetail{Code: fleet.RestoreTestFailed, At: d.At, Text: d.Reason}
		}
		if d.Result == fleet.DrillPassed {
			passed = d.At
			break
		}
	}
	switch {
	case fleet.Elapsed(now, passed) < maxDrillAge:
		return "", fleet.FaultDetail{}
	case passed.Equal(c.BootstrappedAt):
		return "its backups have never passed a restore test", fleet.FaultDetail{Code: fleet.RestoreTestOverdue}
	}
	return "its backups have not passed a restore test since " + passed.UTC().Format(time.DateOnly), fleet.FaultDetail{Code: fleet.RestoreTestOverdue, At: passed}
}

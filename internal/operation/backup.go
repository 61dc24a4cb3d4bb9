package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// backupAgain is how long after a backup that failed the next one is begun.
const backupAgain = 15 * time.Minute

// KeepBackedUp begins a backup of a cluster if its plan has one due.
func (o *Runner) KeepBackedUp(ctx context.Context, c fleet.Cluster) error {
	p, err := o.Store.BackupPlan(ctx, c.ID)
	if err != nil || p.Interval == 0 || p.Destination == "" || c.BootstrappedAt.IsZero() {
		return err
	}
	last, err := o.lastBackup(ctx, c)
	if err != nil || fleet.Elapsed(o.Now(), last) < p.Interval {
		return err
	}
	tried, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Backup.Kind, Limit: 1})
	if err != nil || len(tried) > 0 && (!tried[0].State.IsFinal() || fleet.Elapsed(o.Now(), tried[0].CreatedAt) < min(p.Interval, backupAgain)) {
		return err
	}
	_, err = o.Start(ctx, fleet.PolicyActor, verb.Backup.Kind, c.ID, nil)
	return err
}

func (o *Runner) lastBackup(ctx context.Context, c fleet.Cluster) (at time.Time, err error) {
	all, err := o.Store.Backups(ctx, c.ID)
	if all = fleet.FutureDatedLast(all, o.Now()); len(all) > 0 {
		at = all[0].At
	}
	return at, err
}

// drilledEvery is how old the last drill that passed may be.
const drilledEvery = 90 * 24 * time.Hour

// backupTroubles say what is not well with the backups of a cluster: there is none that is as new as its plan wants it, or nobody knows whether one
// brings the cluster back.
func (o *Runner) backupTroubles(ctx context.Context, c fleet.Cluster) ([]fleet.Fault, error) {
	p, err := o.Store.BackupPlan(ctx, c.ID)
	if err != nil || p.Interval == 0 {
		return nil, err
	}
	last, err := o.lastBackup(ctx, c)
	if err != nil {
		return nil, err
	}
	var all []fleet.Fault
	if fleet.Elapsed(o.Now(), last) >= 2*p.Interval {
		why := "there is no backup of it yet"
		if !last.IsZero() {
			why = fmt.Sprintf("its last backup is of %s, and there should be one every %s", last.UTC().Format("2006-01-02 15:04"), fleet.FormatDuration(p.Interval))
		}
		all = append(all, fleet.Fault{Check: fleet.FaultBackup, Reason: why, Hint: fleet.Advicef("try it, and see what goes wrong: %s", fleet.Command(verb.Backup.Command(), c.Name, "--wait"))})
	}
	if last.IsZero() {
		return all, nil
	}
	drills, err := o.Store.Drills(ctx, c.ID)
	if why := undrilled(c, drills, o.Now()); err == nil && why != "" {
		all = append(all, fleet.Fault{
			Check: fleet.FaultBackup + " drill", Reason: why,
			Hint: fleet.Advicef("on a machine that has the key of the backups: %s", fleet.Command("cluster backup drill", c.Name, "--identity=backups.key")),
		})
	}
	return all, err
}

// undrilled says why nobody can rely on the backups of a cluster, "" if one of them has brought it back not long ago. Drills are the newest first.
func undrilled(c fleet.Cluster, drills []fleet.Drill, now time.Time) string {
	passed := c.BootstrappedAt
	for _, d := range drills {
		if d.Result == fleet.DrillFailed {
			return fmt.Sprintf("the drill of %s with one of its backups has failed: %s", d.At.UTC().Format("2006-01-02 15:04"), d.Reason)
		}
		if d.Result == fleet.DrillPassed {
			passed = d.At
			break
		}
	}
	switch {
	case fleet.Elapsed(now, passed) < drilledEvery:
		return ""
	case passed.Equal(c.BootstrappedAt):
		return "nobody has ever tried whether a backup brings it back"
	}
	return "nobody has tried since " + passed.UTC().Format(time.DateOnly) + " whether a backup brings it back"
}

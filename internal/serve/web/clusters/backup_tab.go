package clusters

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const maxBackupRows = 10

// backupList is the card with a cluster's backups and their plan.
type backupList struct {
	ClusterID     string
	Plan, Warning string // sentences
	HasPlan       bool
	BackUp        page.Action
	Attempt       backupAttempt
	Rows          []backupRow
	Count         int
	Size          int64 // of all backups
}

// backupAttempt is the last backup operation, if it is running or has failed.
type backupAttempt struct {
	OperationID string
	Failed      bool
}

type backupRow struct {
	fleet.Backup
	EarlierKey bool
	Moved      bool // it is not at the plan's destination
}

// restoreTests is the card with the last results of restore tests.
type restoreTests struct {
	HasBackup            bool
	Start                page.Action
	RunURL               string // of the last test that a manager ran; "" if none
	Running, Interrupted bool
	Results              []fleet.Drill
	LastAt               time.Time // of Results[0]; the key of a live part omits Drill.At
}

// LoadBackupsPage loads the backups, restore tests and etcd snapshots of a cluster.
func (s *Site) LoadBackupsPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	c := f.Cluster
	plan, err := s.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}
	list, err := s.loadBackupList(ctx, c, plan)
	if err != nil {
		return page.View{}, err
	}
	tests, err := s.loadRestoreTests(ctx, c, list.Count > 0)
	if err != nil {
		return page.View{}, err
	}
	snapshots, err := s.Store.EtcdSnapshots(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}

	parts := []page.Part{
		records.BackupKeyPart(c, plan), page.NewPart("cluster-backups", list, backupsCard), page.NewPart("cluster-restore-tests", tests, restoreTestsCard),
		page.NewPart("cluster-snapshots", snapshotList{c.ID, snapshots}, snapshotsCard),
	}
	v := f.view("/backups", templ.Join(parts[0].Component, parts[1].Component, parts[2].Component, parts[3].Component), parts...)
	v.ReloadOn = reloadOn("backups")
	v.Commands = []page.Command{{Label: "List its backups", CLI: "cluster backup list " + page.ShellQuote(c.Name), API: "GET /api/v1/clusters/" + c.Name + "/backups"}}
	return v, nil
}

func (s *Site) loadBackupList(ctx context.Context, c fleet.Cluster, plan fleet.BackupPlan) (backupList, error) {
	list := backupList{
		ClusterID: c.ID, Plan: records.DescribeBackupPlan(plan), Warning: s.Manager.BackupWarning(plan), HasPlan: plan.Destination != "",
		BackUp: records.BackupAction(ctx, c, "Back up…"),
	}
	if list.HasPlan {
		list.BackUp.Label, list.BackUp.Immediate = "Back up now", true
	}

	all, err := s.Store.Backups(ctx, c.ID)
	if err == nil && len(all) == 0 { // live updates would otherwise list the destination again and again
		if all, err = s.Manager.Backups(ctx, c); fleet.KindOf(err) == fleet.Unavailable {
			list.Warning, err = err.Error(), nil
		}
	}
	if err != nil {
		return list, err
	}
	for _, b := range all {
		list.Count, list.Size = list.Count+1, list.Size+b.Size
		if len(list.Rows) < maxBackupRows {
			list.Rows = append(list.Rows, backupRow{Backup: b, EarlierKey: b.HasEarlierKey(plan), Moved: b.Destination != plan.Destination})
		}
	}

	ops, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Backup.Kind, Limit: 1})
	if len(ops) > 0 && (!ops[0].State.IsFinal() || ops[0].State == fleet.Failed) {
		list.Attempt = backupAttempt{OperationID: ops[0].ID, Failed: ops[0].State == fleet.Failed}
	}
	return list, err
}

func (s *Site) loadRestoreTests(ctx context.Context, c fleet.Cluster, hasBackup bool) (restoreTests, error) {
	tests := restoreTests{HasBackup: hasBackup, Start: records.RestoreTestAction(ctx, c)}
	drills, err := s.Store.Drills(ctx, c.ID)
	if err != nil {
		return tests, err
	}
	if len(drills) > 0 {
		tests.Results, tests.LastAt = latestResults(drills), drills[0].At
	}

	run, err := s.Store.RestoreRun(ctx, c.ID)
	if run.StartedAt.After(tests.LastAt) {
		tests.Running, tests.Interrupted = run.IsRunning(time.Now()), run.WasInterrupted(time.Now())
	}
	if !run.StartedAt.IsZero() {
		tests.RunURL = records.RestoreRunURL(c.ID)
	}
	return tests, err
}

// latestResults returns the newest drill of each result, back to the last one that passed. drills is sorted newest first.
func latestResults(drills []fleet.Drill) (latest []fleet.Drill) {
	for _, d := range drills {
		if !slices.ContainsFunc(latest, func(newer fleet.Drill) bool { return newer.Result == d.Result }) {
			latest = append(latest, d)
		}
		if d.Result == fleet.DrillPassed {
			break
		}
	}
	return latest
}

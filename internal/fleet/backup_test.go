package fleet

import (
	"strings"
	"testing"
	"time"
)

// Old backups are dropped, but never the newest, nor the only one known to restore the cluster.
func TestAPlanKeepsTheGoodBackups(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	all := []Backup{{ID: "e", At: now.Add(-day)}, {ID: "d", At: now.Add(-2 * day)}, {ID: "c", At: now.Add(-3 * day)}, {ID: "b", At: now.Add(-4 * day)}, {ID: "a", At: now.Add(-5 * day)}}
	for _, tc := range []struct {
		why    string
		plan   BackupPlan
		drills []Drill // newest first
		old    string
	}{
		{"no limit", BackupPlan{}, nil, ""},
		{"by number", BackupPlan{Keep: 3}, nil, "b a"},
		{"by age", BackupPlan{KeepFor: 3*day + time.Hour}, nil, "b a"},
		{"by whichever is less", BackupPlan{Keep: 4, KeepFor: 2*day + time.Hour}, nil, "c b a"},
		{"the newest stays, however old", BackupPlan{KeepFor: time.Hour}, nil, "d c b a"},
		{"one that has passed is nothing special", BackupPlan{Keep: 1}, []Drill{{BackupID: "b", Result: DrillPassed}}, "d c b a"},
		{"a newer one has failed", BackupPlan{Keep: 1}, []Drill{{BackupID: "e", Result: DrillNotStarted}, {BackupID: "d", Result: DrillFailed}, {BackupID: "b", Result: DrillPassed}, {BackupID: "a", Result: DrillPassed}}, "d c a"},
		{"a newer one has passed again", BackupPlan{Keep: 1}, []Drill{{BackupID: "e", Result: DrillPassed}, {BackupID: "d", Result: DrillFailed}, {BackupID: "b", Result: DrillPassed}}, "d c b a"},
	} {
		var old []string
		for _, b := range tc.plan.BackupsToDelete(all, tc.drills, now) {
			old = append(old, b.ID)
		}
		if got := strings.Join(old, " "); got != tc.old {
			t.Errorf("%s: %q go, and %q should", tc.why, got, tc.old)
		}
	}
}

// Two backups were made while the clock was a year ahead. The later backups count as newer.
func TestFutureDatedBackupsAreDeletedFirst(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	next := now.AddDate(1, 0, 0)
	all := []Backup{{ID: "wrong-2", At: next}, {ID: "wrong-1", At: next.Add(-time.Hour)}, {ID: "new", At: now.Add(-time.Hour)}}
	if all := MoveFutureDatedLast(all, now); all[0].ID != "new" || all[1].ID != "wrong-2" {
		t.Errorf("the newest is %+v", all)
	}
	if old := (BackupPlan{Keep: 2}).BackupsToDelete(all, nil, now); len(old) != 1 || old[0].ID != "wrong-1" {
		t.Errorf("it deletes %+v", old)
	}
	if Elapsed(now, next) < time.Hour || Elapsed(now, now.Add(-time.Hour)) != time.Hour {
		t.Error("nothing is done until the wrong time comes")
	}
}

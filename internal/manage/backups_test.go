package manage_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A folder is local to one machine, so users who may run several managers get a warning to share it.
func TestSeveralManagersNeedOneFolderForBackups(t *testing.T) {
	t.Parallel()
	one := newLab(t).Manager
	several := &manage.Manager{Layers: patches.New(patches.NewRenderer(storetest.Postgres(t).Open(t), nil, 1))}
	for _, tc := range []struct {
		why   string
		by    *manage.Manager
		to    string
		warns bool
	}{
		{"SQLite is for one", one, "/data/backups", false},
		{"Postgres is for several", several, "/data/backups", true},
		{"all reach a storage", several, "https://fsn1.your-objectstorage.com/backups", false},
		{"there are no backups", several, "", false},
	} {
		if got := tc.by.BackupWarning(fleet.BackupPlan{Destination: tc.to}); strings.Contains(got, "from a shared volume") != tc.warns {
			t.Errorf("%s: it says %q", tc.why, got)
		}
	}
}

func TestAnUnusableTempDirIsNotBlamedOnTheDestination(t *testing.T) {
	l := newLab(t)
	l.AddCluster(t, "prod")
	plan := fleet.BackupPlan{Destination: t.TempDir(), Recipient: "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}
	own := t.TempDir() + "/gone"
	t.Setenv("TMPDIR", own)
	_, err := l.SetBackupPlan(t.Context(), "test", "prod", plan)
	assertRefused(t, "no folder", err, fleet.Unavailable, "write a test file", own)
}

func TestAnUnreadableDestinationIsNotReportedAsEmpty(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, dir := l.AddCluster(t, "prod"), t.TempDir()
	plan := fleet.BackupPlan{Destination: dir, Recipient: "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}
	if _, err := l.SetBackupPlan(t.Context(), "test", "prod", plan); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err := l.Backups(t.Context(), c)
	assertRefused(t, "not a directory", err, fleet.Unavailable, "the destination cannot be listed", "check the directory")
}

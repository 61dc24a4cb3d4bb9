package web_test

import (
	"bytes"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/simulator/bucket"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// backupLab is a lab that keeps its log, with the running cluster prod.
type backupLab struct {
	*lab
	cluster fleet.Cluster
	at      string // the cluster's address
	logDir  string
}

func newBackupLab(t *testing.T) *backupLab {
	t.Helper()
	ctx, logDir := t.Context(), t.TempDir()
	logFile, err := os.Create(filepath.Join(logDir, "log"))
	must(t, err)
	t.Cleanup(func() { logFile.Close() })
	l := newLabWithLog(t, slog.New(slog.NewTextHandler(logFile, &slog.HandlerOptions{Level: slog.LevelDebug})))

	c := l.createProdCluster(t)
	robot, _ := l.addAccounts(t)
	l.storeServers(t, robot, fleet.Server{ProviderID: "1", Name: "cp-1", Location: "FSN1-DC8", Architecture: fleet.AMD64, Power: fleet.PowerOn})
	plane := l.serverNamed(t, "cp-1")
	_, err = l.store.Assign(ctx, plane.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.ControlPlane, Hostname: "cp-1"})
	must(t, err)
	must(t, l.store.SetState(ctx, plane.ID, fleet.Known, fleet.Ready))
	must(t, l.store.MarkBootstrapped(ctx, c.ID, time.Now()))
	return &backupLab{lab: l, cluster: c, at: "/clusters/" + c.ID, logDir: logDir}
}

func (l *backupLab) plan(t *testing.T) fleet.BackupPlan {
	t.Helper()
	p, err := l.store.BackupPlan(t.Context(), l.cluster.ID)
	must(t, err)
	return p
}

// downloadKey presses the button on p and returns the secret key in the file.
func (l *backupLab) downloadKey(t *testing.T, p *parsedPage) string {
	t.Helper()
	file := l.submit(t, p, l.at+"/backup-key/file", nil, http.StatusOK)
	secret := regexp.MustCompile(`AGE-SECRET-KEY-\w+`).FindString(file.source)
	if !strings.Contains(file.header.Get("Content-Disposition"), "prod-backup.key") || backup.RecipientOf(secret) != l.plan(t).Recipient {
		t.Fatalf("the download is not the plan's key: %v\n%s", file.header, file.source)
	}
	return secret
}

// assertNotKept searches the data directory with the database, the log, and the stored forms, which are encrypted.
func (l *backupLab) assertNotKept(t *testing.T, secret string) {
	t.Helper()
	check := func(place string, data []byte, err error) {
		must(t, err)
		if bytes.Contains(data, []byte(secret)) {
			t.Errorf("the secret is in %s", place)
		}
	}
	for _, dir := range []string{l.app.Settings.DataDir, l.logDir} {
		must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				data, err := os.ReadFile(path)
				check(path, data, err)
			}
			return err
		}))
	}
	var ids string
	must(t, l.store.SQLite().QueryRowContext(t.Context(), `SELECT COALESCE(group_concat(id, ' '), '') FROM sent_forms`).Scan(&ids))
	for id := range strings.FieldsSeq(ids) {
		form, err := l.store.SavedForm(t.Context(), id)
		check("a stored form", form, err)
	}
}

// seedBackupPages adds an unsaved key and a restore test to c, which has backups.
func (l *lab) seedBackupPages(t testing.TB, c fleet.Cluster) []string {
	t.Helper()
	plan, err := l.store.BackupPlan(t.Context(), c.ID)
	must(t, err)
	now := time.Now()
	plan.KeyMadeAt = now
	must(t, l.store.SetBackupPlan(t.Context(), plan))
	must(t, l.store.StartRestoreRun(t.Context(), fleet.RestoreRun{
		ClusterID: c.ID, Actor: "maria", BackupAt: now, StartedAt: now, FinishedAt: now, Log: []string{"fetch registry.example.com/etcd:v3.6.8"},
		Drill: fleet.Drill{Result: fleet.DrillNotStarted, Reason: "registry.example.com/etcd:v3.6.8 cannot pull"},
	}))
	at := "/clusters/" + c.ID
	return []string{
		"/clusters/empty/backup", at + "/backup", at + "/backup-plan", at + "/backup-key", at + "/restore-test", at + "/restore-test/last",
		at + "/restore-backup", "/clusters/empty/restore-backup",
	}
}

func assertErrorAt(t *testing.T, p *parsedPage, fieldID, words string) {
	t.Helper()
	if problem := p.byID(fieldID + "-problem"); problem == nil || !strings.Contains(textOf(problem), words) {
		t.Errorf("%s does not say %q; the page says %q", fieldID, words, noticeText(p))
	}
}

func TestTheKeyOfBackupsIsHandedOutOnce(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	setup := l.get(t, l.at+"/backup", http.StatusOK)
	run := l.submit(t, setup, l.at+"/backup", nil, http.StatusOK)
	first := l.plan(t)
	if !strings.HasPrefix(run.path, "/operations/") || first.Interval != 6*time.Hour || first.Destination != filepath.Join(l.app.Settings.DataDir, "backups") {
		t.Fatalf("it leads to %s, with the plan %+v", run.path, first)
	}
	l.get(t, "/", http.StatusOK).assertText(t, "The backup key of prod was never saved")

	l.submit(t, setup, l.at+"/backup", nil, http.StatusOK).assertText(t, "are already set up", "Save prod-backup.key")
	secret := l.downloadKey(t, l.get(t, run.path, http.StatusOK))
	if l.plan(t).Recipient != first.Recipient || strings.Contains(run.source, secret) {
		t.Error("the second click replaced the key, or the page contains it")
	}
	id := strings.TrimPrefix(run.path, "/operations/")
	must(t, l.store.AddBackup(t.Context(), fleet.Backup{ID: id, ClusterID: l.cluster.ID, At: time.Now(), Destination: first.Destination, Recipient: first.Recipient}))
	l.updateOperation(t, id, workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true})
	l.get(t, run.path, http.StatusOK).assertText(t, "Choose a bucket…", "Test restore…")
	l.get(t, l.at+"/backups", http.StatusOK).assertText(t, "prod-backup.key was downloaded", "stored only on the manager’s disk")
	l.get(t, "/", http.StatusOK).assertNoText(t, "never saved")
	l.submit(t, run, l.at+"/backup-key/file", nil, http.StatusNotFound).assertText(t, "does not have the key")
	l.assertNotKept(t, secret)
}

func TestALostKeyOfBackupsIsReplaced(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	_, err := l.app.Manager.CreateBackupPlan(t.Context(), "admin", "prod", fleet.BackupPlan{Destination: t.TempDir()}) // its response was lost
	must(t, err)
	lost := l.plan(t)
	must(t, l.store.AddBackup(t.Context(), fleet.Backup{ID: fleet.NewID(), ClusterID: l.cluster.ID, At: time.Now(), Destination: lost.Destination, Recipient: lost.Recipient}))

	offer := l.submit(t, l.get(t, l.at+"/backups", http.StatusOK), l.at+"/backup-key/file", nil, http.StatusNotFound)
	offer.assertText(t, "does not have the key", "was never saved")
	run := l.submit(t, offer, l.at+"/backup-key", nil, http.StatusOK)
	l.submit(t, offer, l.at+"/backup-key", nil, http.StatusConflict)
	l.assertNotKept(t, l.downloadKey(t, run))
	l.get(t, l.at+"/backups", http.StatusOK).assertText(t, "Requires a previous key", "Backup in progress")
	l.get(t, "/", http.StatusOK).assertText(t, "prod has no backup for its new key")
}

func TestErrorsInABackupPlanAppearAtTheirFields(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	secret, recipient, err := backup.GenerateKey()
	must(t, err)
	setup := l.get(t, l.at+"/backup", http.StatusOK)
	for _, tc := range []struct {
		fill         url.Values
		field, words string
	}{
		{url.Values{"folder": {"backups"}}, "folder", "absolute path"},
		{url.Values{"where": {"bucket"}, "to": {"storage.example.com"}, "secret": {secret[20:]}}, "to", "bucket URL"},
		{url.Values{"where": {"bucket"}, "to": {"https://storage.example.com/b"}, "key": {"id"}}, "secret", "secret key is required"},
		{url.Values{"recipient": {secret}}, "recipient", "recipient's secret key"},
	} {
		assertErrorAt(t, l.submit(t, setup, l.at+"/backup", tc.fill, http.StatusUnprocessableEntity), "backup-"+tc.field, tc.words)
	}
	l.assertNotKept(t, secret[20:])
	l.submit(t, setup, l.at+"/backup", url.Values{"recipient": {recipient}, "every": {"1h"}}, http.StatusOK).assertNoText(t, "Save the key")

	change := func(fill url.Values, want int) *parsedPage {
		return l.submit(t, l.get(t, l.at+"/backup-plan", http.StatusOK), l.at+"/backup-plan", fill, want)
	}
	assertErrorAt(t, change(url.Values{"days": {"NaN"}}, http.StatusUnprocessableEntity), "backup-days", "number of days")
	change(url.Values{"keep": {"30"}}, http.StatusOK).assertText(t, "Backups run every 1 h", "Retention: 14 d, up to 30 backups")
	change(url.Values{"every": {""}}, http.StatusOK).assertText(t, "Backups run on demand only")
	storage, err := bucket.New()
	must(t, err)
	server := httptest.NewServer(storage)
	defer server.Close()
	toBucket := url.Values{"where": {"bucket"}, "to": {server.URL + "/missing"}, "region": {"eu"}, "key": {"id"}, "secret": {"secret"}}
	assertErrorAt(t, change(toBucket, http.StatusUnprocessableEntity), "backup-to", "Create the bucket")
	toBucket.Set("to", server.URL+"/"+bucket.Name)
	if run := change(toBucket, http.StatusOK); !strings.HasPrefix(run.path, "/operations/") {
		t.Errorf("a new place gets no backup: %s", run.path)
	}
	change(url.Values{"days": {"0,5"}}, http.StatusOK).assertText(t, "stored in "+server.URL, "Retention: 12 h") // without the secret
	if l.plan(t).Recipient != recipient {
		t.Error("a change of the plan replaced its key")
	}
	change(url.Values{"where": {"nowhere"}}, http.StatusOK).assertText(t, "Backups are not set up")
}

func TestADismissedItemLeavesTheChecklist(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	p := l.get(t, "/", http.StatusOK)
	p.assertText(t, "prod has no backup", "No alert channel is configured", "prod has one control plane")
	dismiss := func(item fleet.Precaution, want int) *parsedPage {
		return l.submit(t, p, l.at+"/checklist/dismiss", url.Values{"item": {string(item)}}, want)
	}
	dismiss(fleet.PrecautionSavedKey, http.StatusUnprocessableEntity)
	dismiss(fleet.PrecautionAlertChannel, http.StatusOK)
	dismiss(fleet.PrecautionControlPlanes, http.StatusOK).assertNoText(t, "has one control plane", "No alert channel")
	l.get(t, "/events", http.StatusOK).assertText(t, "is no longer checked for three control planes")
	dismiss(fleet.PrecautionBackup, http.StatusOK).assertNoText(t, "Production checklist")
}

func TestDismissingNeedsTheItemsPermissionAndCanBeUndone(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	address, backup := l.at+"/checklist/dismiss", url.Values{"item": {string(fleet.PrecautionBackup)}}
	anna := l.loginAs(t, "anna", l.binding(t, administrator, "prod"))
	p := anna.get(t, l.at, http.StatusOK)
	p.assertText(t, "prod has no backup", "administrator with secrets.", "the role administrator globally.")
	if strings.Contains(p.source, "Dismiss: prod has no backup") {
		t.Error("an administrator without secrets is offered to dismiss the backup")
	}
	anna.submit(t, p, address, backup, http.StatusForbidden)
	anna.submit(t, p, address, url.Values{"item": {string(fleet.PrecautionAlertChannel)}}, http.StatusForbidden)

	l.submit(t, l.get(t, l.at, http.StatusOK), address, backup, http.StatusOK).assertNoText(t, "prod has no backup")
	l.submit(t, l.get(t, l.at+"/settings", http.StatusOK), address, nil, http.StatusOK)
	l.get(t, l.at, http.StatusOK).assertText(t, "prod has no backup")
}

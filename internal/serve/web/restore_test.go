package web_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/drill/drilltest"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// addRealBackup stores a backup whose machine config names images in the registry at host. It returns the key and the file.
func (l *backupLab) addRealBackup(t *testing.T, host string) (secret, path string) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	if err := restoretest.CheckPlatform(); err != nil {
		tier.Missing(t, "%v", err)
	}
	secret, recipient, err := backup.GenerateKey()
	must(t, err)
	plan, err := l.app.Manager.SetBackupPlan(t.Context(), "admin", "prod", fleet.BackupPlan{Destination: t.TempDir(), Recipient: recipient})
	must(t, err)

	data, config := drilltest.Snapshot(t), drilltest.ControlPlaneConfig(t, host+"/etcd:v3.6.8", host+"/kube-apiserver:v1.36.3", drilltest.EncryptionKey())
	facts, err := snapshot.Inspect(bytes.NewReader(data), int64(len(data)))
	must(t, err)
	var archive bytes.Buffer
	must(t, backup.WriteArchive(&archive, recipient, time.Now(), []backup.File{
		{Name: "machine-configs/cp-1.yaml", Size: int64(len(config)), Data: bytes.NewReader(config)},
		{Name: "etcd.db", Size: int64(len(data)), Data: bytes.NewReader(data)},
	}))
	sum, path := sha256.Sum256(archive.Bytes()), filepath.Join(plan.Destination, "prod.tar.age")
	must(t, os.WriteFile(path, archive.Bytes(), 0o600))
	must(t, l.store.AddBackup(t.Context(), fleet.Backup{
		ID: fleet.NewID(), ClusterID: l.cluster.ID, At: time.Now(), Name: "prod.tar.age", Destination: plan.Destination, Revision: facts.Revision, Sum: hex.EncodeToString(sum[:]),
	}))
	return secret, path
}

// runRestoreTests starts the manager's runner. stop waits for it.
func (l *backupLab) runRestoreTests(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.app.RestoreTests.Run(ctx) })
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// waitForRestoreTest returns the page of the test after it has ended.
func (l *backupLab) waitForRestoreTest(t *testing.T) *parsedPage {
	t.Helper()
	must(t, wait.Until(t.Context(), "the restore test to end", 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		run, err := l.store.RestoreRun(ctx, l.cluster.ID)
		return !run.IsRunning(time.Now()), err
	}))
	return l.get(t, l.at+"/restore-test/last", http.StatusOK)
}

// The real programs are slow, and the command's test runs them. Here the registry has no images.
func TestARestoreTestIsRecordedAndDoesNotKeepTheKey(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	form := l.at + "/restore-test"
	l.get(t, form, http.StatusOK).assertText(t, "prod has no backup to test yet")
	_, host := drilltest.StartRegistry(t)
	secret, file := l.addRealBackup(t, host)
	other, _, err := backup.GenerateKey()
	must(t, err)
	l.runRestoreTests(t)

	p := l.get(t, form, http.StatusOK)
	assertErrorAt(t, l.submit(t, p, form, nil, http.StatusUnprocessableEntity), "restore-file", "Choose the key file")
	assertErrorAt(t, l.submit(t, p, form, url.Values{"text": {secret[:60]}}, http.StatusUnprocessableEntity), "restore-text", "incomplete")
	assertErrorAt(t, l.upload(t, form, []byte(other), url.Values{"text": {secret}}, http.StatusUnprocessableEntity), "restore-file", "cannot decrypt the backup")
	assertErrorAt(t, l.upload(t, form, make([]byte, 1<<20), nil, http.StatusUnprocessableEntity), "restore-file", "too large")

	l.upload(t, form, []byte("\ufeff"+secret+"\r\n"), nil, http.StatusOK)
	l.waitForRestoreTest(t).assertText(t, "Not started", "cannot pull", "talos-manager cluster backup test prod --identity prod-backup.key")
	must(t, os.Truncate(file, 1000))
	l.submit(t, p, form, url.Values{"text": {secret}}, http.StatusOK)
	l.waitForRestoreTest(t).assertText(t, "Failed", "it has changed since it was created", "Back up again…")

	l.get(t, l.at+"/backups", http.StatusOK).assertText(t, "Failed", "Not started", "By admin, with prod.tar.age")
	l.assertNotKept(t, secret[16:60])
	l.assertNotKept(t, other)
}

func TestAnInterruptedRestoreTestLeavesNothing(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	asked := make(chan struct{})
	markAsked := sync.OnceFunc(func() { close(asked) })
	registry := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		markAsked()
		<-r.Context().Done()
	}))
	t.Cleanup(registry.Close)
	secret, _ := l.addRealBackup(t, strings.TrimPrefix(registry.URL, "http://"))
	decrypted := filepath.Join(l.app.Settings.DataDir, "restore-test", "run", "etcd.db")
	assertDeleted := func(when string) {
		if _, err := os.Stat(decrypted); !os.IsNotExist(err) {
			t.Errorf("the snapshot is still there after %s: %v", when, err)
		}
	}

	stop := l.runRestoreTests(t)
	form := l.get(t, l.at+"/restore-test", http.StatusOK)
	l.submit(t, form, l.at+"/restore-test", url.Values{"text": {secret}}, http.StatusOK)
	<-asked
	snapshot, err := os.ReadFile(decrypted)
	must(t, err)
	l.submit(t, form, l.at+"/restore-test", url.Values{"text": {secret}}, http.StatusOK).assertText(t, "Running", "prod.tar.age is intact")
	l.assertNotKept(t, secret)
	stop()
	assertDeleted("a shutdown")
	l.get(t, l.at+"/restore-test/last", http.StatusOK).assertText(t, "Interrupted", "Test restore…")

	must(t, os.MkdirAll(filepath.Dir(decrypted), 0o700))
	must(t, os.WriteFile(decrypted, snapshot, 0o600)) // as a killed manager leaves it
	l.runRestoreTests(t)()
	assertDeleted("a restart")
	if drills, err := l.store.Drills(t.Context(), l.cluster.ID); err != nil || len(drills) > 0 {
		t.Errorf("an interrupted test has a result: %v, %v", drills, err)
	}
}

package cluster_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Backups are made when due, despite crashes, and hold everything needed to restore the cluster. Old ones are deleted.
func TestAClusterIsBackedUp(t *testing.T) {
	t.Parallel()
	who, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "backups")
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), "control-plane-1", "control-plane-2")
		back := func(actor string) (fleet.Operation, error) {
			return l.Ops.Start(t.Context(), actor, verb.Backup.Kind, "prod", nil)
		}
		if _, err := back("test"); err == nil || !strings.Contains(fleet.HintOf(err), "cluster backup schedule prod") {
			t.Errorf("without a place it says %v; %s", err, fleet.HintOf(err))
		}
		plan := fleet.BackupPlan{Destination: dir, Recipient: who.Recipient().String(), Interval: 6 * time.Hour, Keep: 2}
		if _, err := l.Manager.SetBackupPlan(t.Context(), "test", "prod", plan); err != nil {
			t.Fatalf("%v; %s", err, fleet.HintOf(err))
		}
		c, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil {
			t.Fatal(err)
		}
		wantWarning(t, l, c, "it has no backup yet")

		op, err := back(operationtest.CrashActor)
		if err != nil {
			t.Fatal(err)
		}
		_, err = back("test")
		operationtest.WantError(t, "a second one at once", err, "a backup of cluster prod is in progress", "operation logs "+op.ID)
		l.WaitSuccessAfterCrashes(t, op.ID)
		for i := range 3 { // due by the plan
			l.ClockOffset.Add(int64(7 * time.Hour))
			if err := l.Reconciler.StartDueBackups(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := l.Reconciler.StartDueBackups(t.Context()); err != nil { // nothing is due while a backup is running
				t.Fatal(err)
			}
			operationtest.Eventually(t, "the next backup", func() error {
				all, err := l.Store.Operations(t.Context(), store.OperationFilter{ClusterID: c.ID, Kind: verb.Backup.Kind})
				if err == nil && (len(all) != i+2 || all[0].State != fleet.Succeeded) {
					err = fleet.Errorf(fleet.Unavailable, "%d backups, the last is %s", len(all), all[0].State)
				}
				return err
			})
		}

		all, err := l.Store.Backups(t.Context(), c.ID)
		files, _ := os.ReadDir(dir)
		if err != nil || len(all) != 2 || len(files) != 3 || files[2].Name() != all[0].Name { // the first file marks the folder
			t.Fatalf("there are %+v, and the files %v: %v", all, files, err)
		}
		checkDrills(t, l, c, all[0])
		text, err := os.ReadFile(filepath.Join(dir, all[0].Name))
		if err != nil || bytes.Contains(text, []byte("BEGIN CERTIFICATE")) {
			t.Errorf("it can be read: %v", err)
		}
		var names []string
		var taken []byte
		err = backup.ReadArchive(bytes.NewReader(text), []byte(who.String()), func(f backup.File) error {
			names = append(names, f.Name)
			var data bytes.Buffer
			if _, err := data.ReadFrom(f.Data); err != nil {
				return err
			}
			switch f.Name {
			case "secrets.yaml":
				if !bytes.Equal(data.Bytes(), c.Secrets) {
					t.Error("it has other secrets")
				}
			case "etcd.db":
				taken = data.Bytes()
				facts, err := snapshot.Inspect(bytes.NewReader(data.Bytes()), f.Size)
				if err != nil || facts.Revision != all[0].Revision || !facts.HasChecksum {
					t.Errorf("its snapshot is %+v, %v", facts, err)
				}
			}
			return nil
		})
		if want := []string{"about.json", "secrets.yaml", "machine-configs/control-plane-1.yaml", "machine-configs/control-plane-2.yaml", "etcd.db"}; err != nil || !slices.Equal(names, want) {
			t.Errorf("it has %q, %v", names, err)
		}

		checkRecoverFromBackup(t, l, taken)
		if op, err = back(operationtest.CrashActor); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccessAfterCrashes(t, op.ID)
		if later, err := l.Store.Backups(t.Context(), c.ID); err != nil || later[0].ID != op.ID || !slices.Equal(later[0].Members, []string{"control-plane-1"}) {
			t.Errorf("after the recovery there are %+v, %v", later, err)
		}
	})
}

// checkRecoverFromBackup loses the quorum permanently and recovers the cluster from a backup's snapshot, while the manager
// crashes at every point.
func checkRecoverFromBackup(t *testing.T, l *operationtest.Lab, snapshotData []byte) {
	t.Helper()
	l.Machine(t, "control-plane-2").CutPower()
	for len(l.EtcdStatus(t).Problems()) == 0 {
		time.Sleep(time.Second)
	}
	stored, err := l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "etcd.db", time.Time{}, bytes.NewReader(snapshotData))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	op := l.StartAs(t, operationtest.CrashActor, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-2", "snapshot": "`+stored.ID+`"}`)
	started := fmt.Sprintf("starting etcd on control-plane-1 at revision %d, taken from etcd.db", stored.Revision)
	l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), started)
	l.WantMembers(t, "control-plane-1")

	// Restore once more while etcd is healthy, as after a reinstall of all servers.
	again := func(options string) (fleet.Operation, error) {
		return l.Ops.Start(t.Context(), operationtest.CrashActor, verb.Recover.Kind, "prod", []byte(`{"yes": true, "lost": "control-plane-2", "snapshot": "`+stored.ID+`"`+options+`}`))
	}
	_, err = again("")
	operationtest.WantError(t, "an etcd that is well", err, "has quorum", "--roll-back")
	if op, err = again(`, "rollBack": true`); err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), started)
	l.WantMembers(t, "control-plane-1")
}

// checkDrills records drills. A cluster has a fault if its backups were not tested for months, or failed the test.
func checkDrills(t *testing.T, l *operationtest.Lab, c fleet.Cluster, b fleet.Backup) {
	t.Helper()
	note := func(result fleet.DrillResult, why string) {
		t.Helper()
		if _, err := l.Manager.RecordDrill(t.Context(), "maria", "prod", b.ID, fleet.Drill{Result: result, Reason: why}); err != nil {
			t.Fatal(err)
		}
		l.ClockOffset.Add(int64(time.Minute))
	}
	old := c
	old.BootstrappedAt = c.BootstrappedAt.Add(-100 * 24 * time.Hour)
	wantWarning(t, l, old, "its backups have never passed a restore test")
	note(fleet.DrillFailed, "its keys do not fit")
	note(fleet.DrillNotStarted, "there is no registry")
	wantWarning(t, l, c, "failed: its keys do not fit")
	note(fleet.DrillPassed, "")
	all, _, err := health.Check(t.Context(), l.Ops, c)
	if err != nil || slices.ContainsFunc(all, func(f fleet.Fault) bool { return strings.Contains(f.Check, "drill") }) {
		t.Errorf("after one that has passed: %+v, %v", all, err)
	}
	if _, err := l.Manager.RecordDrill(t.Context(), "maria", "prod", b.ID, fleet.Drill{Result: "fine"}); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("a result that is none: %v", err)
	}
}

// If a backup does not fit into the manager's temporary folder, the error says so and does not blame etcd.
func TestAFullTempDirIsNotBlamedOnEtcd(t *testing.T) {
	tier.Integration(t, tier.Tools)
	small := t.TempDir()
	if err := syscall.Mount("tmpfs", small, "tmpfs", 0, "size=16k"); err != nil {
		tier.Missing(t, "mounting a small disk: %v: run as root", err)
	}
	t.Cleanup(func() { syscall.Unmount(small, syscall.MNT_DETACH) })
	who, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "backups")
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "control-plane-2")
		if _, err := l.Manager.SetBackupPlan(t.Context(), "test", "prod", fleet.BackupPlan{Destination: dir, Recipient: who.Recipient().String()}); err != nil {
			t.Fatal(err)
		}
		t.Setenv("TMPDIR", small)
		op, err := l.Ops.Start(t.Context(), "test", verb.Backup.Kind, "prod", nil)
		if err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 15*time.Minute)
		full := strings.Contains(op.Error, "the manager's directory "+small+" is full") && strings.Contains(op.Hint, "free up space")
		if !full || l.LogContains(t, op.ID, "returned no etcd snapshot") {
			l.LogOperation(t, op)
			t.Errorf("it says %s; %s", op.Error, op.Hint)
		}
	})
}

package app

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// newAppWithBackups returns an app that makes daily backups and keeps two.
func newAppWithBackups(t *testing.T) *App {
	t.Helper()
	dir := t.TempDir()
	s, err := store.Open(t.Context(), store.Options{DataDir: filepath.Join(dir, "data"), Box: seal.NewBox(seal.NewKey())})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	if _, err := s.CreateAccount(t.Context(), fleet.Account{Name: "cloud", Provider: fleet.HetznerCloud, Token: "x"}); err != nil {
		t.Fatal(err)
	}
	return &App{Settings: Settings{BackupDir: filepath.Join(dir, "backups"), BackupKeep: 2}, Store: s, log: slog.New(slog.DiscardHandler)}
}

func backupNames(t *testing.T, a *App) (names []string) {
	t.Helper()
	files, err := os.ReadDir(a.Settings.BackupDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		names = append(names, f.Name())
	}
	return names
}

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func TestABackupIsMadeEachDayAndTheLastOnesStay(t *testing.T) {
	a := newAppWithBackups(t)
	for _, c := range []struct {
		why   string
		after time.Duration
		files []string
	}{
		{"the first", 0, []string{"talos-manager-20260301-120000.db"}},
		{"an hour later", time.Hour, []string{"talos-manager-20260301-120000.db"}},
		{"a day later", 24 * time.Hour, []string{"talos-manager-20260301-120000.db", "talos-manager-20260302-120000.db"}},
		{"two days later the oldest goes", 48 * time.Hour, []string{"talos-manager-20260302-120000.db", "talos-manager-20260303-120000.db"}},
	} {
		if err := a.backUpIfDue(t.Context(), noon.Add(c.after)); err != nil {
			t.Fatalf("%s: %v", c.why, err)
		}
		if files := backupNames(t, a); !slices.Equal(files, c.files) {
			t.Errorf("%s: %v, want %v", c.why, files, c.files)
		}
	}
}

// A clock that ran ahead leaves a backup dated in the future. That backup stays and does not affect the others.
func TestAFutureDatedBackupDoesNotAffectOthers(t *testing.T) {
	a := newAppWithBackups(t)
	for _, after := range []time.Duration{0, 24 * time.Hour, 1000 * time.Hour, 48 * time.Hour, 48*time.Hour + backupCheckInterval, 48*time.Hour + 2*backupCheckInterval} {
		if err := a.backUpIfDue(t.Context(), noon.Add(after)); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"talos-manager-20260302-120000.db", "talos-manager-20260303-120000.db", "talos-manager-20260412-040000.db"}
	if files := backupNames(t, a); !slices.Equal(files, want) {
		t.Errorf("there are %v, want %v", files, want)
	}
}

// Each replica has its own data directory and cannot open what another one encrypted.
func TestReplicasStartOnANewDatabase(t *testing.T) {
	dir := t.TempDir()
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	s := nowhere(t, filepath.Join(dir, "one"))
	s.DatabaseURL, s.SealKey = storetest.UnmigratedPostgres(t).Options.DatabaseURL, seal.NewKey().Base64()
	s.BackupDir, s.BackupRecipient = filepath.Join(dir, "backups"), id.Recipient().String()
	first := newApp(t, s)
	if err := first.backUpIfDue(t.Context(), noon); err != nil {
		t.Fatal(err)
	}
	s.DataDir = filepath.Join(dir, "two")
	newApp(t, s)
	if _, err := first.Store.CreateAccount(t.Context(), fleet.Account{Name: "cloud", Provider: fleet.HetznerCloud, Token: "x"}); err != nil {
		t.Fatal(err)
	}
	if err := first.backUpIfDue(t.Context(), noon); err != nil {
		t.Fatal(err)
	}
	if files := backupNames(t, first); !slices.Equal(files, []string{"talos-manager-20260301-120000.db.age"}) {
		t.Errorf("there are %v", files)
	}
}

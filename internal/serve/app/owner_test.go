package app

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Root restores the backup, but the manager runs as the owner of the data directory.
func TestARestoreByRootKeepsTheDirectoryOwner(t *testing.T) {
	tier.Integration(t, tier.Tools)
	if os.Geteuid() != 0 {
		tier.Missing(t, "only root can give files away")
	}
	s := nowhere(t, released(t, "testdata/released/39d8bdb"))
	file := filepath.Join(t.TempDir(), "backup.db")
	if _, err := CreateBackup(t.Context(), s, file); err != nil {
		t.Fatal(err)
	}
	const owner = 12345
	to := t.TempDir()
	key, err := os.ReadFile(filepath.Join(s.DataDir, "seal.key"))
	if err := errors.Join(err, os.WriteFile(filepath.Join(to, "seal.key"), key, 0o600), os.Chown(to, owner, owner)); err != nil {
		t.Fatal(err)
	}
	if _, err := RestoreBackup(t.Context(), nowhere(t, to), file); err != nil {
		t.Fatal(err)
	}
	files, err := os.ReadDir(to)
	if err != nil || len(files) < 3 {
		t.Fatalf("there are %v, %v", files, err)
	}
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			t.Fatal(err)
		}
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != owner {
			t.Errorf("%s belongs to %d", f.Name(), uid)
		}
	}
}

package backup

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/diskspace"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestABackupLeavesRoomOnItsDisk(t *testing.T) {
	t.Parallel()
	f := folder(t.TempDir())
	free, known := diskspace.Free(string(f))
	if !known {
		t.Fatal("the free space is not known")
	}
	if err := f.prepare(); err != nil {
		t.Fatal(err)
	}
	file, _ := tempFileWith(t, "a backup")
	err := f.Put(t.Context(), "a.tar.age", file, free-reserveBytes/4) // it would fit
	if fleet.KindOf(err) != fleet.Exhausted || !strings.Contains(err.Error(), "250 MB must stay free") {
		t.Errorf("a backup that fills the disk: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(string(f), "a.*")); len(left) > 0 {
		t.Errorf("the refused backup left %q", left)
	}
}

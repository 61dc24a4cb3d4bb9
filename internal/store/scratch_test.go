package store_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A process that is killed during a backup leaves records behind that may not be encrypted. The next backup removes them, but
// not a directory that is being written, nor unrelated files.
func TestAbandonedScratchDirsAreRemoved(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		dir := t.TempDir()
		old := time.Now().Add(-2 * time.Hour)
		put := func(folder, file string, at time.Time) {
			t.Helper()
			path := filepath.Join(dir, folder)
			must(0, os.MkdirAll(path, 0o700))(t)
			must(0, os.WriteFile(filepath.Join(path, file), []byte("SQLite"), 0o600))(t)
			must(0, os.Chtimes(filepath.Join(path, file), at, at))(t)
			must(0, os.Chtimes(path, old, old))(t)
		}
		killed := must(store.NewScratchDir(dir))(t)
		put(filepath.Base(killed), "unfinished", old)
		put(".backup-1", "plain.db", old)
		put(".backup-2", "plain.db", time.Now())
		put(".backup-3", store.FileName, old)

		must(0, s.BackUpDatabase(t.Context(), filepath.Join(dir, "today.db")))(t)
		var names []string
		for _, file := range must(os.ReadDir(dir))(t) {
			names = append(names, file.Name())
		}
		if want := []string{".backup-2", ".backup-3", "today.db"}; !slices.Equal(names, want) {
			t.Errorf("the folder has %v, want %v", names, want)
		}
	})
}

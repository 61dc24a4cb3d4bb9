package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// After the move, Postgres returns the same data that a released manager stored in SQLite.
func TestADatabaseMovesToPostgresWhole(t *testing.T) {
	const released = "testdata/released/9d40c624"
	a := openReleased(t, released)
	s := a.Settings
	s.DatabaseURL = storetest.UnmigratedPostgres(t).Options.DatabaseURL
	if _, err := MoveDatabase(t.Context(), s); fleet.KindOf(err) != fleet.Conflict {
		t.Fatalf("while a manager runs on it: %v", err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m, err := MoveDatabase(t.Context(), s)
	if err != nil || m.Rows < 300 {
		t.Fatalf("%d rows moved, %v", m.Rows, err)
	}
	for _, name := range []string{"talos-manager.db", "talos-manager.db-wal"} { // neither may be used again by mistake or be left behind
		if _, err := os.Stat(filepath.Join(s.DataDir, name)); err == nil {
			t.Errorf("%s is there still", name)
		}
	}

	a = newApp(t, s)
	checkAnswers(t, a, released)
	if err := os.Rename(m.OldFile, strings.TrimSuffix(m.OldFile, movedSuffix)); err != nil {
		t.Fatal(err)
	}
	if _, err := MoveDatabase(t.Context(), s); fleet.KindOf(err) != fleet.Refused {
		t.Errorf("into one that is in use: %v", err)
	}
}

package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
)

// DuplicateHistory copies the operations and events between from and to, shifted by offset, as if another fleet had done them.
// It supports only SQLite, and up to a hundred fleets.
func DuplicateHistory(t testing.TB, s *store.Store, from, to time.Time, offset time.Duration, round, fleetIndex int) {
	t.Helper()
	shift := offset.Microseconds()
	run := func(statement string, args ...any) {
		t.Helper()
		if _, err := s.SQLite().ExecContext(t.Context(), statement, args...); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	// IDs begin with their time, which all of them share, so replace that part.
	rewriteID := func(column string, number int) string {
		return fmt.Sprintf(`%[1]s = CASE WHEN %[1]s = '' THEN '' ELSE '%04[2]d' || substr(%[1]s, 5) END`, column, number)
	}
	idPrefix := round*100 + fleetIndex
	const ofOperations = `operation_id IN (SELECT id FROM operations WHERE created_at BETWEEN $1 AND $2)`
	for _, c := range []struct{ table, which, change string }{
		{"operations", "created_at BETWEEN $1 AND $2", fmt.Sprintf(
			`%s, %s, %s, created_at = created_at + %[4]d, updated_at = updated_at + %[4]d, finished_at = finished_at + %[4]d`,
			rewriteID("id", idPrefix), rewriteID("parent_id", idPrefix), rewriteID("server_id", fleetIndex), shift)},
		{"operation_steps", ofOperations, fmt.Sprintf(`%s, started_at = started_at + %[2]d, finished_at = finished_at + %[2]d`, rewriteID("operation_id", idPrefix), shift)},
		{"operation_log", ofOperations, fmt.Sprintf(`%s, at = at + %d`, rewriteID("operation_id", idPrefix), shift)},
		{"operation_values", ofOperations, rewriteID("operation_id", idPrefix)},
		{"events", "at BETWEEN $1 AND $2", fmt.Sprintf(`%s, at = at + %d`, rewriteID("id", idPrefix), shift)},
	} {
		run(`CREATE TEMP TABLE again AS SELECT * FROM `+c.table+` WHERE `+c.which, from.UnixMicro(), to.UnixMicro())
		run(`UPDATE again SET ` + c.change)
		run(`INSERT INTO ` + c.table + ` SELECT * FROM again`)
		run(`DROP TABLE again`)
	}
}

// SQLiteSize returns the size of a SQLite database in bytes.
func SQLiteSize(t testing.TB, s *store.Store) (bytes int64) {
	t.Helper()
	if err := s.SQLite().QueryRowContext(t.Context(), `SELECT page_count * page_size FROM pragma_page_count(), pragma_page_size()`).Scan(&bytes); err != nil {
		t.Fatal(err)
	}
	return bytes
}

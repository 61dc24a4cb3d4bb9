package storetest

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
)

// FailWrites returns a function that makes the nth next write of a row fail, and all writes after it.
func FailWrites(t *testing.T, db *sql.DB) func(n int) {
	t.Helper()
	run := func(statement string) {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	tables := tableNames(t, db)
	run("CREATE TABLE life AS SELECT 0 AS writes")
	for _, table := range tables {
		for _, what := range []string{"INSERT", "UPDATE", "DELETE"} {
			run(fmt.Sprintf(`CREATE TRIGGER dies_%s_%s BEFORE %s ON %s BEGIN
				UPDATE life SET writes = writes - 1;
				SELECT RAISE(ABORT, 'the program died') FROM life WHERE writes <= 0;
			END`, table, what, what, table))
		}
	}
	return func(n int) { run(fmt.Sprintf("UPDATE life SET writes = %d", n)) }
}

// DumpDatabase returns the contents of a SQLite database as text.
func DumpDatabase(t *testing.T, db *sql.DB) string {
	t.Helper()
	var all []string
	for _, table := range tableNames(t, db) {
		columns := QueryStrings(t, db, "SELECT 'quote(' || name || ')' FROM pragma_table_info('"+table+"')")
		rows := QueryStrings(t, db, "SELECT "+strings.Join(columns, "||','||")+" FROM "+table)
		all = append(all, table+": "+strings.Join(rows, "; "))
	}
	return strings.Join(all, "\n")
}

// QueryStrings returns the only column of a query.
func QueryStrings(t *testing.T, db *sql.DB, query string) (all []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			t.Fatal(err)
		}
		all = append(all, text)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

func tableNames(t *testing.T, db *sql.DB) []string {
	t.Helper()
	return QueryStrings(t, db,
		"SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%' AND name <> 'life' ORDER BY name")
}

package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A backup is a SQLite database with our tables, whichever database they came from. Sealed values stay sealed.

// BackUpDatabase writes a consistent snapshot of all records to a new file. Writers may continue meanwhile.
func (s *Store) BackUpDatabase(ctx context.Context, file string) error {
	if _, err := os.Lstat(file); err == nil {
		return fleet.Errorf(fleet.Conflict, "%s already exists", file).WithHint("choose another name")
	}
	scratchDir, err := NewScratchDir(filepath.Dir(file))
	if err != nil {
		return cannotWriteError(file, err)
	}
	defer os.RemoveAll(scratchDir)
	tempFile := filepath.Join(scratchDir, ScratchFile)
	if s.pool == nil {
		db, err := openCachingSQLite(sqliteDSN(s.name)) // a separate connection, so that writers do not wait for it
		if err != nil {
			return s.wrapError("open the database", err)
		}
		defer db.Close()
		return vacuumInto(ctx, db, tempFile, file)
	}

	copied := &Store{box: s.box, log: s.log, now: s.now, hub: newHub(), stop: func() {}, unlock: func() {}}
	if err := copied.openSQLite(ctx, Options{DataDir: scratchDir}); err != nil {
		return err
	}
	defer copied.Close()

	if err := s.readTx(ctx, func(from queryer) error {
		version, err := readSchemaVersion(ctx, from)
		if err == nil {
			err = copied.migrateTables(ctx, version)
		}
		if err != nil {
			return err
		}
		return copied.replaceAllRecords(ctx, from, noopHook, noopHook)
	}); err != nil {
		return s.wrapError("copy the database", err)
	}
	return vacuumInto(ctx, copied.writer, tempFile, file)
}

// vacuumInto copies a SQLite database to file, which appears only once it is complete and synced.
func vacuumInto(ctx context.Context, db *sql.DB, tempFile, file string) error {
	if err := ensurePrivateFile(tempFile); err != nil { // SQLite accepts an empty file and keeps its mode
		return err
	}
	if _, err := db.ExecContext(ctx, `VACUUM INTO $1`, tempFile); err != nil {
		return fleet.Errorf(fleet.Unavailable, "write the backup %s: %w", file, err).WithHint("check free disk space and permissions")
	}
	f, err := os.OpenFile(tempFile, os.O_RDWR, 0)
	if err != nil {
		return cannotWriteError(file, err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return cannotWriteError(file, err)
	}
	return os.Rename(tempFile, file)
}

// Restore copies the records of a backup into this database, which must be empty. Operations that were active in the backup are
// marked failed: the servers may have changed since, and a person must decide whether to retry them. Node pools are
// paused, and all sessions and invitations end.
func (s *Store) Restore(ctx context.Context, from *Store) error {
	return from.readTx(ctx, func(q queryer) error {
		return s.replaceAllRecords(ctx, q, s.requireEmptyTx, func(ctx context.Context, t *tx) error {
			if err := endAllLogins(ctx, t); err != nil {
				return err
			}
			if err := (&Edit{s: s, t: t}).stopStaleWork(ctx, "a backup was restored"); err != nil {
				return err
			}
			return s.auditRestore(ctx, q, t)
		})
	})
}

// replaceAllRecords copies every table from another database with the same schema. It calls the hooks before and after in the
// same transaction. The audit log keeps its entries.
func (s *Store) replaceAllRecords(ctx context.Context, from queryer, before, after func(context.Context, *tx) error) error {
	ctx = withoutStatementTimeout(ctx)
	return s.write(ctx, "import the records", func(t *tx) error {
		tables, err := listTables(ctx, t)
		if err != nil {
			return err
		}
		if err := before(ctx, t); err != nil {
			return err
		}
		if i := slices.Index(tables, AuditTable); i >= 0 {
			tables = slices.Delete(tables, i, i+1)
			if err := mergeAuditLog(ctx, from, t); err != nil {
				return fmt.Errorf("table %s: %w", AuditTable, err)
			}
		}
		for _, table := range slices.Backward(tables) { // referencing tables first
			if _, err := t.ExecContext(ctx, `DELETE FROM `+table); err != nil {
				return err
			}
		}
		for _, table := range tables {
			if err := copyTable(ctx, from, t, table); err != nil {
				return fmt.Errorf("table %s: %w", table, err)
			}
		}
		return after(ctx, t)
	})
}

func noopHook(context.Context, *tx) error { return nil }

// requireEmpty rejects a database that has records, whatever its schema version.
func (s *Store) requireEmpty(ctx context.Context) error {
	if version, err := s.schemaVersion(ctx); err != nil || version == 0 {
		return err
	}
	return s.write(ctx, "inspect the database", func(t *tx) error { return s.requireEmptyTx(ctx, t) })
}

// requireEmptyTx rejects a database that has accounts, clusters, configs or servers.
func (s *Store) requireEmptyTx(ctx context.Context, t *tx) error {
	for _, table := range []string{"accounts", "clusters", "configs", "servers"} {
		var n int
		if err := t.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+table).Scan(&n); err != nil {
			return err
		}
		if n > 0 {
			return fleet.Errorf(fleet.Refused, "database %s is in use: it has %d %s", s.name, n, table).
				WithHint("restore into an empty data directory or database, or move the existing one first")
		}
	}
	return nil
}

// failActiveOperations marks every active operation failed, and revokes its config code.
func (s *Store) failActiveOperations(ctx context.Context, t *tx, reason string) error {
	const active = `state NOT IN ('succeeded', 'failed', 'cancelled')`
	ids, err := queryAll(ctx, t, scanText, `SELECT id FROM operations WHERE `+active)
	if err != nil {
		return err
	}
	for _, id := range ids {
		t.markChanged("operations", id)
	}

	now := toMicros(s.now())
	for _, statement := range []string{
		`DELETE FROM arms WHERE operation_id IN (SELECT id FROM operations WHERE ` + active + `)`,
		`UPDATE operation_steps SET state = 'failed', finished_at = $1, error = $2
			WHERE state NOT IN ('succeeded', 'failed', 'cancelled', 'skipped') AND operation_id IN (SELECT id FROM operations WHERE ` + active + `)`,
		// An approval request has changed nothing, so it must not remain as a failure that only a retry clears.
		`UPDATE operations SET state = CASE kind WHEN 'cluster.request' THEN 'cancelled' ELSE 'failed' END,
			error = $2, hint = 'check its server before you retry it', question = '',
			waiting_for = '', wait_until = 0, holder = '', lease_until = 0, revision = revision + 1, finished_at = $1, updated_at = $1 WHERE ` + active,
	} {
		args := []any{now, reason}
		if !strings.Contains(statement, "$1") {
			args = nil
		}
		if _, err := t.ExecContext(ctx, statement, args...); err != nil {
			return err
		}
	}
	for _, id := range ids {
		if err := s.auditOutcome(ctx, t, id); err != nil {
			return err
		}
	}
	return nil
}

// listTables returns the tables that our migrations have created in a database, in order of creation. None refers to a later one.
func listTables(ctx context.Context, q queryer) ([]string, error) {
	version, err := readSchemaVersion(ctx, q)
	if err != nil {
		return nil, err
	}
	files, err := migrationFiles.ReadDir("migrations")
	if err != nil {
		return nil, err
	}
	var all []string
	for _, f := range files[:version] {
		text, err := migrationFiles.ReadFile("migrations/" + f.Name())
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			if rest, ok := strings.CutPrefix(line, "CREATE TABLE "); ok {
				name, _, _ := strings.Cut(rest, " ")
				all = append(all, name)
			} else if rest, ok := strings.CutPrefix(line, "DROP TABLE "); ok {
				all = slices.DeleteFunc(all, func(t string) bool { return t == strings.Trim(rest, " ;\n") })
			}
		}
	}
	return all, nil
}

func copyTable(ctx context.Context, from, to queryer, table string) error {
	isBool, err := boolColumns(ctx, to, table)
	if err != nil {
		return err
	}
	rows, err := from.QueryContext(ctx, `SELECT * FROM `+table)
	if err != nil {
		return err
	}
	defer rows.Close()

	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	row, into, marks := make([]any, len(columns)), make([]any, len(columns)), make([]string, len(columns))
	for i := range columns {
		into[i], marks[i] = &row[i], fmt.Sprintf("$%d", i+1)
	}

	insert := `INSERT INTO ` + table + ` (` + strings.Join(columns, ", ") + `) VALUES (` + strings.Join(marks, ", ") + `)`
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i, name := range columns {
			if n, ok := row[i].(int64); ok && isBool[name] {
				row[i] = n != 0
			}
		}
		if _, err := to.ExecContext(ctx, insert, row...); err != nil {
			return err
		}
	}

	return rows.Err()
}

// boolColumns returns the boolean columns of a Postgres table. SQLite stores these as numbers, which must be converted.
func boolColumns(ctx context.Context, q queryer, table string) (map[string]bool, error) {
	rows, err := q.QueryContext(ctx, `SELECT * FROM `+table+` LIMIT 0`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}

	isBool := map[string]bool{}
	for _, t := range types {
		isBool[t.Name()] = t.DatabaseTypeName() == "BOOL"
	}
	return isBool, rows.Err()
}

// Summary counts the records in a database, for display.
type Summary struct {
	Accounts   int `json:"accounts"`
	Servers    int `json:"servers"`
	Clusters   int `json:"clusters"`
	Configs    int `json:"configs"`
	Unfinished int `json:"unfinished"` // active operations
}

// Empty reports whether the database has no accounts, servers, clusters or configs.
func (s *Summary) Empty() bool { return s.Accounts+s.Servers+s.Clusters+s.Configs == 0 }

// CheckIntegrity verifies that every page of a SQLite database is readable, and counts its records.
func (s *Store) CheckIntegrity(ctx context.Context) (sum Summary, err error) {
	if s.pool == nil {
		var result string
		if err := s.reader.QueryRowContext(ctx, `PRAGMA integrity_check(1)`).Scan(&result); err != nil {
			result = err.Error()
		}
		if result != "ok" {
			return sum, fleet.Errorf(fleet.Refused, "database %s is corrupt: %s", s.name, result).WithHint("use an older backup")
		}
	}
	return s.countRecords(ctx)
}

// Identity distinguishes a database from others, and an older copy from a newer one.
type Identity struct {
	ID      string `json:"id"`
	Changes int64  `json:"changes"` // counts changes to assignments and config inputs; never shrinks
	Summary
}

// Identity returns the database's identity. Its backups have the same ID.
func (s *Store) Identity(ctx context.Context) (id Identity, err error) {
	if id.ID, err = s.Setting(ctx, databaseIDSetting); err == nil && id.ID == "" {
		id.ID, err = s.EnsureSetting(ctx, databaseIDSetting, fleet.NewID())
	}
	if err != nil {
		return id, err
	}
	v, err := s.Version(ctx)
	if err != nil {
		return id, err
	}
	id.Changes = v.Records + v.Assignments
	id.Summary, err = s.countRecords(ctx)
	return id, err
}

const databaseIDSetting = "database"

func (s *Store) countRecords(ctx context.Context) (sum Summary, err error) {
	for query, into := range map[string]*int{
		"accounts": &sum.Accounts, "servers": &sum.Servers, "clusters": &sum.Clusters, "configs": &sum.Configs,
		"operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled')": &sum.Unfinished,
	} {
		if err := s.reader.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+query).Scan(into); err != nil {
			return sum, s.wrapError("inspect the database", err)
		}
	}
	return sum, nil
}

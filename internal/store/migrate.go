package store

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// migrationLockKey is the key of Postgres' advisory lock: "talosmgr" in ASCII.
const migrationLockKey = 0x74616c6f736d6772

const lockTimeout = 2 * time.Minute

// migrate brings our tables and River's up to this program's version. We use our own small runner instead of goose, because one
// lock must span both, and a newer database must be rejected.
func (s *Store) migrate(ctx context.Context) error {
	ctx = withoutStatementTimeout(ctx)
	unlock, err := s.lockMigrations(ctx)
	if err != nil {
		return s.wrapError("lock the database for its migration", err)
	}
	defer unlock()
	if err := s.migrateTables(ctx, latestSchema); err != nil {
		return err
	}
	if s.pool != nil {
		return migrateRiver[pgx.Tx](ctx, s, riverpgxv5.New(s.pool))
	}
	return migrateRiver[*sql.Tx](ctx, s, riversqlite.New(s.writer))
}

// lockMigrations waits until no other process is migrating, and takes the lock.
func (s *Store) lockMigrations(ctx context.Context) (unlock func(), err error) {
	if s.pool == nil {
		return lockFile(ctx, s.name+".lock", lockTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	return s.lockPostgres(ctx)
}

// lockPostgres polls instead of waiting inside Postgres: a waiting statement holds a snapshot, which would block a migration
// that builds an index concurrently. It uses a transaction lock, because a pooler would hand a session lock to another client.
func (s *Store) lockPostgres(ctx context.Context) (unlock func(), err error) {
	err = wait.Until(ctx, "another talos-manager to migrate the database", 50*time.Millisecond, func(context.Context) (got bool, err error) {
		t, err := s.pool.Begin(context.WithoutCancel(ctx)) // the transaction outlives the wait
		if err != nil {
			return false, err
		}
		unlock = func() { _ = t.Rollback(context.WithoutCancel(ctx)) }              // it wrote nothing
		if _, err = t.Exec(ctx, `SET LOCAL `+idleTimeoutParam+` = 0`); err != nil { // this transaction is idle during the migration
			unlock()
			return false, err
		}
		if err = t.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock($1)`, int64(migrationLockKey)).Scan(&got); !got {
			unlock()
		}
		return got, err
	})
	return unlock, err
}

// lockFile holds an exclusive transaction on a small database beside ours. That works on every platform, and a killed process
// leaves no stale lock.
func lockFile(ctx context.Context, path string, timeout time.Duration) (func(), error) {
	if err := ensurePrivateFile(path); err != nil {
		return nil, err
	}
	uri := fmt.Sprintf("%s?_txlock=exclusive&_pragma=busy_timeout(%d)", fileURI(path), timeout.Milliseconds())
	db, err := sql.Open("sqlite", uri)
	if err != nil {
		return nil, err
	}
	lock, err := db.BeginTx(ctx, nil) // ends with ctx
	if err != nil {
		db.Close()
		return nil, err
	}
	return func() {
		_ = lock.Rollback()
		db.Close()
	}, nil
}

// latestSchema makes migrateTables apply every migration.
const latestSchema = math.MaxInt

// migrateTables runs our pending migrations up to the given version, each in its own transaction.
func (s *Store) migrateTables(ctx context.Context, to int) error {
	files, err := fs.Glob(migrationFiles, "migrations/*.sql") // sorted; the first is version 1
	if err != nil {
		return err
	}
	current, err := s.schemaVersion(ctx)
	if err != nil {
		return err
	}
	if current > len(files) {
		return s.newerDatabaseError(fmt.Sprintf("schema version %d, but this binary supports %d", current, len(files)))
	}
	for version := current + 1; version <= min(to, len(files)); version++ {
		if err := s.runMigration(ctx, version, files[version-1]); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) schemaVersion(ctx context.Context) (version int, err error) {
	err = s.write(ctx, "read the database's version", func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			CREATE TABLE IF NOT EXISTS schema_versions (version BIGINT PRIMARY KEY, name TEXT NOT NULL, applied_at BIGINT NOT NULL)`)
		if err != nil {
			return err
		}
		version, err = readSchemaVersion(ctx, t)
		return err
	})
	return version, err
}

// readSchemaVersion expects the table schema_versions to exist.
func readSchemaVersion(ctx context.Context, q queryer) (version int, err error) {
	err = q.QueryRowContext(ctx, `SELECT COALESCE(MAX(version), 0) FROM schema_versions`).Scan(&version)
	return version, err
}

func (s *Store) runMigration(ctx context.Context, version int, file string) error {
	text, err := migrationFiles.ReadFile(file)
	if err != nil {
		return err
	}
	name := strings.TrimSuffix(strings.TrimPrefix(file, "migrations/"), ".sql")
	return s.write(ctx, "migrate the database to "+name, func(t *tx) error {
		if name == "0003_server_patches" { // SQL cannot move sealed values
			if err := s.moveServerPatches(ctx, t); err != nil {
				return err
			}
		}
		if _, err := t.ExecContext(ctx, string(text)); err != nil {
			return err
		}
		hooks := map[string]func(context.Context, *tx) error{
			"0009_capacity": s.backfillCapacity, "0010_serials": s.backfillSerials, "0055_audit_log": s.protectAuditLog,
		}
		if after := hooks[name]; after != nil {
			if err := after(ctx, t); err != nil {
				return err
			}
		}
		clear(t.changedServers) // servers may have no revision yet
		_, err := t.ExecContext(ctx, `INSERT INTO schema_versions (version, name, applied_at) VALUES ($1, $2, $3)`,
			version, name, toMicros(s.now()))
		return err
	})
}

func migrateRiver[TTx any](ctx context.Context, s *Store, driver riverdriver.Driver[TTx]) error {
	m, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return fmt.Errorf("migrate the queue: %w", err)
	}
	if _, err := m.ExistingVersions(ctx); err != nil {
		if strings.Contains(err.Error(), "not found in migrator bundle") {
			return s.newerDatabaseError("queue tables that this binary does not support: " + err.Error())
		}
		return s.wrapError("read the queue's version", err)
	}
	done, err := m.Migrate(ctx, rivermigrate.DirectionUp, nil)
	if err != nil {
		return s.wrapError("migrate the queue", err)
	}
	for _, v := range done.Versions {
		s.log.Debug("queue migrated", "version", v.Version)
	}
	return nil
}

func (s *Store) newerDatabaseError(reason string) error {
	return fleet.Errorf(fleet.Refused, "database %s was written by a newer talos-manager: it has %s", s.name, reason).
		WithHint("run the newer binary, or restore a backup from before the upgrade")
}

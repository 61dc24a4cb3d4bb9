// Package storetest opens stores for tests, on SQLite and on Postgres, so that every promise is tested on both. It starts a
// private Postgres (unix socket, no fsync) unless TALOS_MANAGER_TEST_DATABASE_URL names one. Each test gets its own database.
//
// It is for tests only, and never touches a database that it did not create.
package storetest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// EachStore runs the test on SQLite and on Postgres, each time with a fresh store.
func EachStore(t *testing.T, run func(t *testing.T, s *store.Store)) {
	t.Helper()
	EachDatabase(t, func(t *testing.T, d Database) { run(t, d.Open(t)) })
}

// Database is a test database that can be opened several times, as by replicas or after a crash.
type Database struct {
	Options store.Options
}

// EachDatabase runs the test on an empty SQLite and an empty Postgres database.
func EachDatabase(t *testing.T, run func(t *testing.T, d Database)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) { run(t, SQLite(t)) })
	t.Run("postgres", func(t *testing.T) { run(t, Postgres(t)) })
}

// EachUnmigrated is like EachDatabase, with databases that have no tables yet.
func EachUnmigrated(t *testing.T, run func(t *testing.T, d Database)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) { run(t, UnmigratedSQLite(t)) })
	t.Run("postgres", func(t *testing.T) { run(t, UnmigratedPostgres(t)) })
}

// SQLite returns a migrated database without records in the test's temporary directory.
func SQLite(t testing.TB) Database {
	t.Helper()
	d := UnmigratedSQLite(t)
	if err := copyTemplate(d.Options.DataDir); err != nil {
		t.Fatal(err)
	}
	return d
}

// DataDir returns a temporary directory that InitDataDir has filled.
func DataDir(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if err := InitDataDir(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// InitDataDir writes a migrated database and a new seal key, as a manager does at its first start.
func InitDataDir(dir string) error {
	if _, err := seal.LoadOrCreate(filepath.Join(dir, "seal.key")); err != nil {
		return err
	}
	return copyTemplate(dir)
}

func copyTemplate(dir string) error {
	file, err := migratedTemplate()
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, store.FileName), file, 0o600)
}

// UnmigratedSQLite is like SQLite, but the database has no tables yet.
func UnmigratedSQLite(t testing.TB) Database {
	t.Helper()
	return Database{Options: store.Options{DataDir: t.TempDir(), Box: fixedBox()}}
}

// migratedTemplate returns the file of a fully migrated database. Migrating takes longer than many tests do.
var migratedTemplate = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "storetest")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	s, err := store.Open(context.Background(), store.Options{DataDir: dir, Box: fixedBox()})
	if err != nil {
		return nil, err
	}
	_, err = s.SQLite().Exec(`DELETE FROM settings`) // the only setting ties the database to its seal key
	if err := errors.Join(err, s.Close()); err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(dir, store.FileName))
})

// WithParam adds a NAME=VALUE parameter to a Postgres URL.
func (d Database) WithParam(parameter string) Database {
	separator := "?"
	if strings.Contains(d.Options.DatabaseURL, "?") {
		separator = "&"
	}
	d.Options.DatabaseURL += separator + parameter
	return d
}

// Open opens the database and closes the store when the test ends.
func (d Database) Open(t testing.TB) *store.Store {
	t.Helper()
	s, err := store.Open(t.Context(), d.Options)
	if err != nil {
		t.Fatalf("open the store: %v", err)
	}
	t.Cleanup(func() { _ = s.Close() }) // the test may already have closed it, or its server
	return s
}

// SealBox returns a box with a fixed key, so that a database can be opened twice.
func SealBox(t testing.TB) *seal.Box {
	t.Helper()
	return fixedBox()
}

func fixedBox() *seal.Box {
	key, err := seal.ParseKey("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f")
	if err != nil {
		panic(err)
	}
	return seal.NewBox(key)
}

package store

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"modernc.org/sqlite" // also the driver "sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const sqliteReaders = 4

// openSQLite opens the file with one writing connection and a few read-only ones. In WAL mode readers never wait for the writer,
// and writers queue fairly in Go instead of polling a lock.
//
// With synchronous=FULL, a reported commit survives a power failure. The journal's promise that a recorded step did happen
// depends on that.
func (s *Store) openSQLite(ctx context.Context, o Options) error {
	path := filepath.Join(o.DataDir, FileName)
	s.name = path
	if err := ensurePrivateFile(path); err != nil {
		return err
	}

	if o.Exclusive {
		if err := s.lockExclusive(ctx); err != nil {
			return err
		}
	}

	writer, err := openCachingSQLite(sqliteDSN(path, "_txlock=immediate", "_pragma=synchronous(FULL)",
		"_pragma=cache_size(-32000)",        // kB
		"_pragma=temp_store(MEMORY)",        // keep statement journals in memory
		"_pragma=wal_autocheckpoint(4000)")) // pages (16 MB); often rewritten pages are copied less often
	if err != nil {
		return s.wrapError("open the database", err)
	}

	reader, err := openCachingSQLite(sqliteDSN(path, "_pragma=query_only(1)"))
	if err != nil {
		return s.wrapError("open the database", errors.Join(err, writer.Close()))
	}
	writer.SetMaxOpenConns(1)
	reader.SetMaxOpenConns(sqliteReaders)
	reader.SetMaxIdleConns(sqliteReaders)
	s.writer, s.reader = writer, newScopedReader(reader, false)
	return nil
}

// RunCheckpoints checkpoints SQLite's log every minute until ctx ends. A copy of the database file alone then lacks at most the
// last minute, though a backup is better. On Postgres it does nothing.
func (s *Store) RunCheckpoints(ctx context.Context) {
	for s.pool == nil && wait.Sleep(ctx, time.Minute) {
		if _, err := s.writer.ExecContext(ctx, `PRAGMA wal_checkpoint(PASSIVE)`); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot checkpoint the write-ahead log", "error", err)
		}
	}
}

// Lock takes the lock of Options.Exclusive without opening the database. The error is fleet.Conflict if a manager runs on it.
func Lock(ctx context.Context, dataDir string) (unlock func(), err error) {
	s := &Store{name: filepath.Join(dataDir, FileName), log: slog.Default(), now: time.Now}
	err = s.lockExclusive(ctx)
	return s.unlock, err
}

func (s *Store) lockExclusive(ctx context.Context) error {
	unlock, err := lockFile(context.WithoutCancel(ctx), s.name+".running", 0) // the lock outlives Open
	if e, ok := errors.AsType[*sqlite.Error](err); ok && e.Code()&0xff == sqlite3.SQLITE_BUSY {
		return fleet.Errorf(fleet.Conflict, "another talos-manager is using the database %s", s.name).
			WithHint("stop it first, or use a different data directory; multiple replicas need Postgres")
	}
	if err != nil {
		return s.wrapError("lock the database", err)
	}
	s.unlock = unlock
	return nil
}

// sqliteDSN returns the URI of the file. Pragmas apply in order; busy_timeout comes first because it covers the others.
func sqliteDSN(path string, more ...string) string {
	options := append([]string{
		"_pragma=busy_timeout(5000)", "_pragma=journal_mode(WAL)", "_pragma=foreign_keys(1)",
		"_pragma=journal_size_limit(67108864)",
	}, more...)
	return fileURI(path) + "?" + strings.Join(options, "&")
}

func fileURI(path string) string {
	return "file:" + (&url.URL{Path: filepath.ToSlash(path)}).EscapedPath()
}

// ensurePrivateFile creates the file and its directory for their owner only. SQLite gives its side files the same mode.
func ensurePrivateFile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return cannotWriteError(path, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return cannotWriteError(path, err)
	}
	ChownToDirOwner(path)
	return f.Close()
}

func cannotWriteError(path string, err error) error {
	e := fleet.Errorf(fleet.Invalid, "open the database: %w", err)
	if errors.Is(err, fs.ErrPermission) {
		return e.WithHint("the user that runs talos-manager must own %s and all files in it; or choose another data directory", filepath.Dir(path))
	}
	return e.WithHint("choose a data directory other than %s", filepath.Dir(path))
}

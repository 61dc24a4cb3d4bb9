package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// wrapError turns a database error into a user-facing one. Our own errors and context errors keep their kind.
func (s *Store) wrapError(action string, err error) error {
	if err == nil {
		return nil
	}
	ours, known := errors.AsType[*fleet.Error](err)
	switch {
	case known && strings.HasPrefix(err.Error(), "sql: Scan error"):
		return ours // drop database/sql's wrapper text, which means nothing to a user
	case known:
		return err
	case errors.Is(err, workflow.ErrFenced), errors.Is(err, workflow.ErrNotDue):
		return err
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s: %w", action, err)
	}
	if reason, hint := s.unavailableReason(err); reason != "" {
		e := fleet.Errorf(fleet.Unavailable, "%s: database %s %s: %w", action, s.name, reason, err)
		return e.WithHint("%s", hint)
	}
	return fmt.Errorf("%s: %w", action, err)
}

// unavailableReason returns why the database is unusable at the moment, with a hint. It returns "" for other errors.
func (s *Store) unavailableReason(err error) (reason, hint string) {
	const tryAgain = "the manager resumes automatically when the database is available"
	const freeSpace = "free up disk space; no stored data is lost"
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		switch e.Code() & 0xff {
		case sqlite3.SQLITE_FULL:
			return "disk full", freeSpace
		case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED:
			return "is locked by another process", "only one talos-manager can use a SQLite database; replicas need Postgres"
		case sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY:
			return "cannot be read or written", "check its disk and its permissions"
		case sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB:
			return "is corrupt", "move it aside with its -wal and -shm files, and restore the latest backup: talos-manager backup restore FILE"
		}
		return "", ""
	}

	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch {
		case e.Code == "53100":
			return "disk full", freeSpace
		case e.Code == "53300":
			return "has no free connections", "raise max_connections, or lower pool_max_conns in DATABASE_URL"
		case e.Code == "40001", e.Code == "40P01":
			return "is overloaded", tryAgain
		case e.Code == "25006":
			return "is read-only", "point DATABASE_URL at the primary"
		case strings.HasPrefix(e.Code, "57P"), strings.HasPrefix(e.Code, "08"), strings.HasPrefix(e.Code, "53"):
			return "is unreachable", tryAgain
		case strings.HasPrefix(e.Code, "28"), e.Code == "3D000":
			return "denied access", "check user, password and database name in DATABASE_URL"
		}
		return "", ""
	}

	if isConnectionError(err) {
		return "is unreachable", tryAgain
	}
	return "", ""
}

func isConnectionError(err error) bool {
	if _, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		return true
	}
	if _, ok := errors.AsType[net.Error](err); ok {
		return true
	}
	for _, lost := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, driver.ErrBadConn, sql.ErrConnDone, pgconn.ErrConnClosed} {
		if errors.Is(err, lost) {
			return true
		}
	}
	return pgconn.SafeToRetry(err) || strings.Contains(err.Error(), "conn closed")
}

// isSerializationFailure reports whether the database rolled back the transaction in favour of another, so that it should be retried.
func isSerializationFailure(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.Code == "40001" || e.Code == "40P01")
}

func isUniqueViolation(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code == "23505"
	}
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code() == sqlite3.SQLITE_CONSTRAINT_UNIQUE || e.Code() == sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY
	}
	return false
}

// isForeignKeyViolation reports whether a referenced record is missing, or a deleted record is still referenced.
func isForeignKeyViolation(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code == "23503"
	}
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code() == sqlite3.SQLITE_CONSTRAINT_FOREIGNKEY
	}
	return false
}

func notFoundError(kind, ref string) error {
	return fleet.Errorf(fleet.NotFound, "no %s %q", kind, ref).
		WithHint("list them with `talos-manager %s list`", strings.ReplaceAll(kind, " ", "-"))
}

// nameQueries has, for each kind of record with a name, the query that lists all names.
var nameQueries = map[string]string{
	"account":   `SELECT name FROM accounts`,
	"cluster":   `SELECT name FROM clusters`,
	"config":    `SELECT name FROM configs`,
	"schematic": `SELECT name FROM schematics`,
	"rule":      `SELECT name FROM rules WHERE name <> ''`,
	"extension": `SELECT DISTINCT name FROM extensions WHERE digest IS NOT NULL`,
}

// suggestSimilarNames adds a "did you mean" hint to a NotFound error.
func (s *Store) suggestSimilarNames(ctx context.Context, err error, kind, ref string) error {
	if query := nameQueries[kind]; query != "" && fleet.KindOf(err) == fleet.NotFound {
		names, queryErr := queryAll(ctx, s.reader, scanText, query)
		if near := fleet.SimilarWords(ref, names); queryErr == nil && len(near) > 0 {
			return fleet.Errorf(fleet.NotFound, "%w", err).WithHint("did you mean %s?", strings.Join(near, " or "))
		}
	}
	return err
}

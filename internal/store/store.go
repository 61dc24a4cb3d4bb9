// Package store persists everything that the program knows, in SQLite (one replica) or Postgres (several). Every SQL statement
// is here, with one text for both databases. It provides the records of package fleet, the journal of package workflow, call
// budgets shared by replicas, and a stream of changes.
//
// Guarantees: every method is one transaction; a successful write is on disk; secrets are sealed before they are written; a sync
// never deletes a server; a state changes only from the state that the caller saw. Errors are *fleet.Error: NotFound names what
// was looked for, Conflict names who was faster, and Unavailable means that the database does not answer or its disk is full
// (the call may be retried; nothing is half written).
//
// A read sees only the clusters of its context's rights.Scope, and a hidden record is NotFound: see scope.go.
//
// It makes no decisions: higher layers check whether an operator may do something, and whether it is wise.
//
// Each record lists its columns once, and columns.go builds the statements from that list. scope_tables.go has the
// visible rows of each table; write transactions see all rows. The audit log is written in the transaction of each
// change and event, so a new table of settings needs a line in audit_fields.go.
package store

import (
	"context"
	"database/sql"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The adapters, as the setting DB_ADAPTER names them.
const (
	SQLite   = "sqlite"
	Postgres = "postgresql"
)

// Options configures Open.
type Options struct {
	DataDir     string           // for SQLite; holds FileName. Ignored if DatabaseURL is set
	DatabaseURL string           // postgres://…; empty: SQLite
	Box         *seal.Box        // seals secrets; required
	Logger      *slog.Logger     // nil: slog.Default
	Now         func() time.Time // nil: time.Now
	Dial        pgconn.DialFunc  // for Postgres; nil: the default dialer
	// Exclusive makes other exclusive Opens of a SQLite database fail with fleet.Conflict until Close. A process that runs
	// operations sets it, because a second engine would take the first for dead. It has no effect on Postgres.
	Exclusive bool
	// SkipMigrations leaves the schema at its version, for a backup while an earlier release runs.
	SkipMigrations bool
	// RequireEmpty rejects a database that has records, before migrating it: an earlier release may be running on it.
	RequireEmpty bool
	// BesideRails creates our tables in a schema of their own if the Postgres is the Rails application's. See FinishRailsImport.
	BesideRails bool
}

// FileName is the name of the SQLite database in the data directory.
const FileName = "talos-manager.db"

// Store is an open database. It is safe for concurrent use.
type Store struct {
	writer *sql.DB       // SQLite: one connection. Postgres: the pool
	reader *scopedReader // SQLite: several read-only connections. Postgres: the pool
	pool   *pgxpool.Pool
	pooled bool // a pooler is between us and Postgres
	box    *seal.Box
	log    *slog.Logger
	now    func() time.Time
	name   string // for errors; has no password
	hub    *hub
	stop   func() // stops the notification goroutines and waits for them
	unlock func() // releases the exclusive lock

	importing bool // our tables are in importingSchema

	leaseHolder    string       // identifies this replica
	sampleInterval atomic.Int64 // see SetSampleInterval

	batcher serveBatcher
	health  writeHealth
}

var _ workflow.Journal = (*Store)(nil)

// Open opens or creates the database and migrates it to this program's version. Several processes may open one database at once.
// The error is fleet.Refused if a newer program has migrated it, and fleet.Invalid, naming the key, if it is sealed with another
// key.
func Open(ctx context.Context, o Options) (*Store, error) {
	s := &Store{box: o.Box, log: o.Logger, now: o.Now, hub: newHub(), stop: func() {}, unlock: func() {}}
	if s.box == nil {
		return nil, fleet.Errorf(fleet.Invalid, "no encryption key is set")
	}
	if s.log == nil {
		s.log = slog.Default()
	}
	if s.now == nil {
		s.now = time.Now
	}
	s.leaseHolder = fleet.NewID()
	s.SetSampleInterval(usage.DefaultInterval)
	if err := s.connect(ctx, o); err != nil {
		s.unlock()
		return nil, err
	}
	if err := s.initialize(ctx, o); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Store) connect(ctx context.Context, o Options) error {
	switch {
	case o.DatabaseURL == "" && o.DataDir == "":
		return fleet.Errorf(fleet.Invalid, "no data directory or database URL is set")
	case o.DatabaseURL == "":
		return s.openSQLite(ctx, o)
	case isPostgresURL(o.DatabaseURL):
		return s.openPostgres(ctx, o)
	}
	return fleet.Errorf(fleet.Invalid, "the database URL must start with postgres://").
		WithHint("set DATABASE_URL to postgres://USER:PASSWORD@HOST:5432/DATABASE, or unset it to use SQLite")
}

func (s *Store) initialize(ctx context.Context, o Options) error {
	if o.RequireEmpty {
		if err := s.requireEmpty(ctx); err != nil {
			return err
		}
	}
	migrate := s.migrate
	if o.SkipMigrations {
		migrate = func(ctx context.Context) error { return s.migrateTables(ctx, 0) } // still rejects a newer schema
	}
	if err := migrate(ctx); err != nil {
		return err
	}
	if err := s.checkSealKey(ctx); err != nil {
		return err
	}
	if s.pool != nil {
		s.startNotifications()
	}
	return nil
}

// Close closes the database and the channels from Changes.
func (s *Store) Close() error {
	s.stop()
	s.hub.close()
	err := s.writer.Close()
	if s.reader.db != s.writer {
		if e := s.reader.db.Close(); err == nil {
			err = e
		}
	}
	if s.pool != nil {
		s.pool.Close()
	}
	s.unlock()
	return err
}

// Adapter returns SQLite or Postgres.
func (s *Store) Adapter() string {
	if s.pool != nil {
		return Postgres
	}
	return SQLite
}

// SQLite returns the writing connection, or nil on Postgres. There is only one, so a caller that holds a transaction on it must
// not call the store.
func (s *Store) SQLite() *sql.DB {
	if s.pool != nil {
		return nil
	}
	return s.writer
}

// BehindPooler reports whether a transaction pooler is in front of Postgres, so that no connection state lasts.
func (s *Store) BehindPooler() bool { return s.pooled }

// Postgres returns the pool, or nil on SQLite.
func (s *Store) Postgres() *pgxpool.Pool { return s.pool }

// Ping checks that the database answers.
func (s *Store) Ping(ctx context.Context) error {
	return s.wrapError("query the database", s.reader.db.PingContext(ctx))
}

package store

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// defaultPostgresConns is the pool size unless the URL sets pool_max_conns; the engine's queries share the pool. Small databases
// get fewer, so that three replicas fit with two extra connections each.
const (
	defaultPostgresConns = 16
	minPostgresConns     = 3
)

// idleTimeoutParam makes Postgres end a transaction whose client has gone silent. A client that lost power would otherwise hold
// its locks for hours.
const idleTimeoutParam = "idle_in_transaction_session_timeout"

func isPostgresURL(address string) bool {
	return strings.HasPrefix(address, "postgres://") || strings.HasPrefix(address, "postgresql://")
}

// postgresConfig parses the database's address, and names the store after it.
func (s *Store) postgresConfig(o Options) (*pgxpool.Config, error) {
	config, err := pgxpool.ParseConfig(convertRailsURL(o.DatabaseURL))
	if err != nil {
		return nil, invalidURLError(err)
	}

	if o.Dial != nil {
		config.ConnConfig.DialFunc = o.Dial
	}
	if config.ConnConfig.ConnectTimeout == 0 {
		config.ConnConfig.ConnectTimeout = 5 * time.Second
	}

	if config.ConnConfig.RuntimeParams["application_name"] == "" {
		config.ConnConfig.RuntimeParams["application_name"] = "talos-manager"
	}
	s.configureTimeouts(config)
	c := config.ConnConfig
	s.name = fmt.Sprintf("%s on %s:%d", c.Database, c.Host, c.Port)
	return config, nil
}

// connectPostgres opens a single connection that also works behind a pooler.
func (s *Store) connectPostgres(ctx context.Context, config *pgxpool.Config) (*pgx.Conn, error) {
	single := config.ConnConfig.Copy()
	single.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	conn, err := pgx.ConnectConfig(ctx, single)
	return conn, s.wrapError("query the database", err)
}

// connectOnce connects to a database that may not be ours. The store is only good for wrapping errors.
func connectOnce(ctx context.Context, address string) (*Store, *pgx.Conn, error) {
	s := &Store{log: slog.Default(), now: time.Now}
	config, err := s.postgresConfig(Options{DatabaseURL: address})
	if err != nil {
		return nil, nil, err
	}
	conn, err := s.connectPostgres(ctx, config)
	return s, conn, err
}

func (s *Store) openPostgres(ctx context.Context, o Options) error {
	config, err := s.postgresConfig(o)
	if err != nil {
		return err
	}
	if err := s.probePostgres(ctx, config, o); err != nil {
		return err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return s.wrapError("open the database", err)
	}

	s.pool = pool
	s.writer = stdlib.OpenDBFromPool(pool)
	s.reader = newScopedReader(s.writer, true)
	if err := s.Ping(ctx); err != nil {
		s.writer.Close()
		pool.Close()
		return err
	}
	return nil
}

// probePostgres adapts the config to the server. Behind a transaction pooler such as PgBouncer, statements cannot stay prepared,
// and notifications from other replicas do not arrive.
func (s *Store) probePostgres(ctx context.Context, config *pgxpool.Config, o Options) error {
	conn, err := s.connectPostgres(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))

	address := convertRailsURL(o.DatabaseURL)
	var process, maxConns int
	if err := conn.QueryRow(ctx, `SELECT pg_backend_pid(), current_setting('max_connections')::int`).Scan(&process, &maxConns); err != nil {
		return s.wrapError("query the database", err)
	}
	if s.pooled = uint32(process) != conn.PgConn().PID(); s.pooled && !strings.Contains(address, "default_query_exec_mode") {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if !s.pooled && config.ConnConfig.RuntimeParams[idleTimeoutParam] == "" { // a pooler rejects unknown parameters
		config.ConnConfig.RuntimeParams[idleTimeoutParam] = "60s"
	}
	if !strings.Contains(address, "pool_max_conns") {
		config.MaxConns = int32(min(defaultPostgresConns, max(minPostgresConns, (maxConns-5)/5)))
	}
	return s.chooseSchema(ctx, conn, config.ConnConfig, o)
}

// railsParams are the DATABASE_URL parameters that only Rails understands and Postgres would reject. Each maps to its Postgres
// equivalent, or to "" if it is dropped.
var railsParams = map[string]string{
	"pool": "pool_max_conns", "encoding": "client_encoding", "schema_search_path": "search_path", "min_messages": "client_min_messages",
	"adapter": "", "timeout": "", "reconnect": "", "prepared_statements": "", "statement_limit": "", "advisory_locks": "", "checkout_timeout": "",
	"idle_timeout": "", "reaping_frequency": "", "max_connections": "", "min_connections": "", "max_age": "", "keepalive": "", "insert_returning": "",
	"variables": "", "database_tasks": "", "schema_dump": "", "migrations_paths": "", "replica": "", "schema_format": "",
}

// convertRailsURL translates or removes the Rails-only parameters of a database URL.
func convertRailsURL(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.RawQuery == "" {
		return address
	}
	q := u.Query()
	for name, ours := range railsParams {
		value := q.Get(name)
		if !q.Has(name) {
			continue
		}
		q.Del(name)
		if name == "encoding" && strings.EqualFold(value, "unicode") {
			value = "UTF8"
		}
		if ours != "" && value != "" && !q.Has(ours) {
			q.Set(ours, value)
		}
	}
	u.RawQuery = q.Encode()
	return u.String()
}

// invalidURLError hides the parser's error, which may contain a password.
func invalidURLError(error) error {
	return fleet.Errorf(fleet.Invalid, "invalid database URL").
		WithHint("set DATABASE_URL to postgres://USER:PASSWORD@HOST:5432/DATABASE; percent-encode special characters in the password, like %%40")
}

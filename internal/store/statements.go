package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"regexp"
)

// SQLite compiles a statement each time it runs, which took a third of the engine's time. These connections cache compiled
// statements, as pgx does for Postgres. SQLite recompiles them itself when the schema changes.

// maxCachedStatements limits each connection's cache. The program has fewer fixed statements, but filtered lists can add more.
const maxCachedStatements = 400

// boundLimitPattern matches a LIMIT with a bound parameter. SQLite plans by its value and so recompiles the statement for each
// run, which took half of its time. It does not look inside a sum.
var boundLimitPattern = regexp.MustCompile(`(?i)(\bLIMIT\s+)([$?][0-9]+)\b`)

// openCachingSQLite is like sql.Open("sqlite", name), with a statement cache and our sort function on each connection.
func openCachingSQLite(name string) (*sql.DB, error) {
	d, err := sqliteDriver()
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(cachingConnector{sqliteConnector{d, name}}), nil
}

type cachingConnector struct{ driver.Connector }

// Connect implements driver.Connector.
func (cc cachingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := cc.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &cachingConn{sqliteConn: c.(sqliteConn), cache: map[string]*cachedStatement{}}, nil
}

// sqliteConn is the set of interfaces that database/sql uses on the driver's connection.
type sqliteConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// cachingConn caches prepared statements. It needs no lock, because database/sql uses it from one goroutine at a time.
type cachingConn struct {
	sqliteConn
	cache map[string]*cachedStatement
}

type sqliteStatement interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

type cachedStatement struct {
	stmt sqliteStatement
	busy bool // its rows are being read
}

// prepareCached returns the cached statement for query, preparing it if necessary. It returns nil while that statement's rows
// are being read.
func (c *cachingConn) prepareCached(ctx context.Context, query string) (*cachedStatement, error) {
	if s, ok := c.cache[query]; ok {
		if s.busy {
			return nil, nil
		}
		return s, nil
	}
	if len(c.cache) >= maxCachedStatements {
		if err := c.evictIdle(); err != nil {
			return nil, err
		}
	}
	prepared, err := c.PrepareContext(ctx, boundLimitPattern.ReplaceAllString(query, "${1}0+${2}"))
	if err != nil {
		return nil, err
	}
	s := &cachedStatement{stmt: prepared.(sqliteStatement)}
	c.cache[query] = s
	return s, nil
}

// evictIdle closes every cached statement that is not busy.
func (c *cachingConn) evictIdle() error {
	for query, s := range c.cache {
		if s.busy {
			continue
		}
		delete(c.cache, query)
		if err := s.stmt.Close(); err != nil {
			return err
		}
	}
	return nil
}

// ExecContext implements driver.ExecerContext.
func (c *cachingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	s, err := c.prepareCached(ctx, query)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.sqliteConn.ExecContext(ctx, query, args)
	}
	return s.stmt.ExecContext(ctx, args)
}

// QueryContext implements driver.QueryerContext.
func (c *cachingConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	s, err := c.prepareCached(ctx, query)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.sqliteConn.QueryContext(ctx, query, args)
	}
	rows, err := s.stmt.QueryContext(ctx, args)
	if err != nil {
		return nil, err
	}
	s.busy = true
	return cachedRows{rows, s}, nil
}

func (c *cachingConn) Close() error {
	for _, s := range c.cache {
		_ = s.stmt.Close() // closing the connection reports any problem
	}
	return c.sqliteConn.Close()
}

// cachedRows releases its statement when it is closed.
type cachedRows struct {
	driver.Rows
	statement *cachedStatement
}

func (r cachedRows) Close() error {
	r.statement.busy = false
	return r.Rows.Close()
}

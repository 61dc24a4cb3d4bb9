package store

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A Postgres connection can go silent, as when the server loses power and a proxy keeps the connection open. Only a timeout detects that.

const (
	statementTimeout   = 15 * time.Second // also for the queue's statements; shorter than a lease of package workflow
	pingTimeout        = 2 * time.Second  // for a connection that was idle
	closeTimeout       = time.Second      // for the cleanup of a broken connection
	listenPingInterval = 15 * time.Second // for the LISTEN connection
)

// timeoutTracer closes the connection of a statement that exceeds statementTimeout.
type timeoutTracer struct{}

type (
	noTimeoutKey struct{} // context key: statements have no timeout
	timerKey     struct{} // context key of a statement's timer
)

// withoutStatementTimeout is for statements over whole tables, as in a migration.
func withoutStatementTimeout(ctx context.Context) context.Context {
	return context.WithValue(ctx, noTimeoutKey{}, true)
}

// TraceQueryStart implements pgx.QueryTracer.
func (timeoutTracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	if ctx.Value(noTimeoutKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, timerKey{}, time.AfterFunc(statementTimeout, func() { _ = conn.PgConn().Conn().Close() }))
}

// TraceQueryEnd implements pgx.QueryTracer.
func (timeoutTracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) {
	if timer, ok := ctx.Value(timerKey{}).(*time.Timer); ok {
		timer.Stop()
	}
}

// configureTimeouts makes a pool detect silent connections. If one is silent the others may be too, so the idle ones are replaced.
func (s *Store) configureTimeouts(config *pgxpool.Config) {
	config.ConnConfig.Tracer = timeoutTracer{}
	if config.PingTimeout == 0 {
		config.PingTimeout = pingTimeout
	}
	config.BeforeClose = func(conn *pgx.Conn) {
		if !conn.IsClosed() {
			return
		}
		select {
		case <-conn.PgConn().CleanupDone():
		case <-time.After(closeTimeout): // pgx would wait longer, and the pool cannot replace the connection meanwhile
			_ = conn.PgConn().Conn().Close()
			s.pool.Reset()
		}
	}
}

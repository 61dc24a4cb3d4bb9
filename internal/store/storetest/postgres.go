package storetest

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// DatabaseURLEnv names a Postgres to use instead of a private one: postgres://…, with a user who may create databases.
const DatabaseURLEnv = "TALOS_MANAGER_TEST_DATABASE_URL"

// databasePool is the private Postgres of a test binary, with the databases that tests have returned.
type databasePool struct {
	server *Server
	mu     sync.Mutex
	free   []string
}

// sharedPool returns the test binary's pool, which it starts on first use.
var sharedPool = sync.OnceValues(func() (*databasePool, error) {
	server, err := startServer()
	return &databasePool{server: server}, err
})

// Postgres returns a database without records. On the private server it may reuse an emptied one, because creating one takes 200
// ms. Without any Postgres, the test is skipped, or fails in CI.
func Postgres(t testing.TB) Database {
	t.Helper()
	tier.Integration(t, tier.Postgres)
	if address := os.Getenv(DatabaseURLEnv); address != "" {
		return createDatabase(t, address)
	}
	pool, err := sharedPool()
	if err != nil {
		skipWithoutPostgres(t, err)
	}
	return newDatabase(t, pool.acquire(t))
}

// UnmigratedPostgres is like Postgres, but the database has no tables yet, and is dropped when the test ends.
func UnmigratedPostgres(t testing.TB) Database {
	t.Helper()
	tier.Integration(t, tier.Postgres)
	if address := os.Getenv(DatabaseURLEnv); address != "" {
		return createDatabase(t, address)
	}
	pool, err := sharedPool()
	if err != nil {
		skipWithoutPostgres(t, err)
	}
	return PostgresOn(t, pool.server)
}

// DedicatedServer starts a Postgres for one test that must stop it, restart it or change its settings. If Postgres is not
// installed, the test is skipped, or fails in CI.
func DedicatedServer(t testing.TB, settings ...string) *Server {
	t.Helper()
	tier.Integration(t, tier.Postgres)
	server, err := startServer(settings...)
	if err != nil {
		skipWithoutPostgres(t, err)
	}
	t.Cleanup(func() {
		if err := server.Remove(); err != nil {
			t.Error(err)
		}
	})
	return server
}

// PostgresOn creates an empty database on a server that the test started.
func PostgresOn(t testing.TB, server *Server) Database {
	t.Helper()
	return createDatabase(t, server.Address("postgres"))
}

// skipWithoutPostgres skips the test, or fails it in CI.
func skipWithoutPostgres(t testing.TB, err error) {
	t.Helper()
	tier.Missing(t, "no Postgres to test on: %v\ninstall it (apt-get install postgresql), or set %s", err, DatabaseURLEnv)
}

func createDatabase(t testing.TB, address string) Database {
	t.Helper()
	name := newDatabaseName()
	execSQL(t, address, "CREATE DATABASE "+name)
	t.Cleanup(func() { execSQL(t, address, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)") })
	u, err := url.Parse(address)
	if err != nil {
		t.Fatalf("%s is not an address", DatabaseURLEnv)
	}
	u.Path = "/" + name
	return newDatabase(t, u.String())
}

// acquire returns the URL of a database that the test may use until it ends.
func (p *databasePool) acquire(t testing.TB) string {
	t.Helper()
	name := p.popFree()
	if name == "" {
		name = newDatabaseName()
		execSQL(t, p.server.Address("postgres"), "CREATE DATABASE "+name)
	}
	address := p.server.Address(name)
	t.Cleanup(func() {
		execSQL(t, address, resetDatabaseSQL)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.free = append(p.free, name)
	})
	return address
}

func (p *databasePool) popFree() (name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.free); n > 0 {
		name, p.free = p.free[n-1], p.free[:n-1]
	}
	return name
}

// resetDatabaseSQL ends leftover connections and empties every table except the migration records. It uses DELETE without
// foreign key checks, because TRUNCATE creates a hundred new files.
const resetDatabaseSQL = `
DO $$ DECLARE name TEXT; BEGIN
	PERFORM pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid();
	SET session_replication_role = replica;
	FOR name IN SELECT tablename FROM pg_tables
		WHERE schemaname = 'public' AND tablename NOT IN ('schema_versions', 'river_migration')
	LOOP
		EXECUTE 'DELETE FROM ' || quote_ident(name);
	END LOOP;
END $$`

func newDatabaseName() string { return "test_" + fleet.NewID() }

// newDatabase limits the pool size, so that many stores fit within the server's connections.
func newDatabase(t testing.TB, address string) Database {
	t.Helper()
	if !strings.Contains(address, "pool_max_conns") {
		separator := "?"
		if strings.Contains(address, "?") {
			separator = "&"
		}
		address += separator + "pool_max_conns=8"
	}
	return Database{Options: store.Options{DatabaseURL: address, Box: SealBox(t)}}
}

func execSQL(t testing.TB, address, statement string) {
	t.Helper()
	ctx := context.Background() // must also work after the test's context has ended
	conn, err := pgx.Connect(ctx, address)
	if err != nil {
		t.Fatalf("connect to the Postgres for tests: %v", err)
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, statement); err != nil {
		t.Fatal(fmt.Errorf("%s: %w", statement, err))
	}
}

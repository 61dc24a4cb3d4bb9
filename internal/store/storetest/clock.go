package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// clockResolution is how often the clock of PostgresInBubble is updated.
const clockResolution = 10 * time.Millisecond

// bubbleClockSQL defines functions that shadow Postgres' own. The clock is the size of a file, so no reader sees a partial
// update. Nothing may wait for a notification while fake time stands still, so it also fakes a pooler, behind which the store
// does not listen.
const bubbleClockSQL = `
CREATE SCHEMA IF NOT EXISTS bubble;
CREATE OR REPLACE FUNCTION bubble.now() RETURNS timestamptz STABLE LANGUAGE sql
	AS $$ SELECT timestamptz '2000-01-01 00:00:00Z' + (pg_catalog.pg_stat_file('%s')).size * interval '1 microsecond' $$;
CREATE OR REPLACE FUNCTION bubble.clock_timestamp() RETURNS timestamptz STABLE LANGUAGE sql AS $$ SELECT bubble.now() $$;
CREATE OR REPLACE FUNCTION bubble.pg_backend_pid() RETURNS int STABLE LANGUAGE sql AS $$ SELECT 0 $$`

// PostgresInBubble is like Postgres, for a test in a testing/synctest bubble. The database follows the bubble's clock, which
// advances only while all goroutines wait, and never during a query. It always uses the private server.
func PostgresInBubble(t testing.TB) Database {
	t.Helper()
	tier.Integration(t, tier.Postgres)
	pool, err := sharedPool()
	if err != nil {
		skipWithoutPostgres(t, err)
	}
	address := pool.acquire(t)
	clock, err := os.Create(filepath.Join(pool.server.dir, newDatabaseName()))
	if err != nil {
		t.Fatal(err)
	}
	execSQL(t, address, fmt.Sprintf(bubbleClockSQL, strings.ReplaceAll(clock.Name(), "'", "''")))

	done, stopped := make(chan struct{}), make(chan struct{})
	start := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	set := func() {
		if err := clock.Truncate(time.Since(start).Microseconds()); err != nil {
			t.Error(err)
		}
	}
	set()
	go func() {
		defer close(stopped)
		tick := time.NewTicker(clockResolution)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				set()
			case <-done:
				return
			}
		}
	}()
	t.Cleanup(func() {
		close(done)
		<-stopped
		clock.Close()
		os.Remove(clock.Name())
	})
	return newDatabase(t, address+"&search_path=bubble,pg_catalog,public")
}

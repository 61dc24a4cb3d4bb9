// Package workflowtest tests operations against crashes. KillEverywhere runs an operation repeatedly and kills the program after
// every step and before every write. For tests without a database, the package provides an in-memory Journal and a separate
// database for River.
package workflowtest

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"github.com/riverqueue/river/rivermigrate"
	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// NewRiverDriver returns a driver with its own SQLite database, for use with an in-memory journal.
func NewRiverDriver(t testing.TB) riverdriver.Driver[*sql.Tx] {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "river.db")+"?_txlock=immediate"+
		"&_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)")
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() })
	driver := riversqlite.New(db)
	m, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Migrate(t.Context(), rivermigrate.DirectionUp, nil); err != nil {
		t.Fatal(err)
	}
	return driver
}

// Await polls until want accepts the operation, and returns it. It fails the test on timeout.
func Await(t testing.TB, j workflow.Journal, id string, timeout time.Duration, want func(fleet.Operation) bool) fleet.Operation {
	t.Helper()
	op, ok := pollOperation(t.Context(), j, id, timeout, 5*time.Millisecond, want)
	if !ok {
		t.Fatalf("operation %s (%s) is %s at step %q, waiting for %q, error %q, after %s", id, op.Kind, op.State, op.Step, op.WaitingFor, op.Error, timeout)
	}
	return op
}

// IsFinal is an Await condition for a finished operation.
func IsFinal(op fleet.Operation) bool { return op.State.IsFinal() }

// InState returns an Await condition for state s.
func InState(s fleet.OperationState) func(fleet.Operation) bool {
	return func(op fleet.Operation) bool { return op.State == s }
}

func pollOperation(ctx context.Context, j workflow.Journal, id string, timeout, interval time.Duration, want func(fleet.Operation) bool) (op fleet.Operation, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		current, err := j.Operation(ctx, id)
		if err == nil {
			op = current
		}
		if err == nil && want(op) {
			return op, true
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return op, false
		}
	}
}

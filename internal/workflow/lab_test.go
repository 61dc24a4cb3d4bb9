package workflow_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverdriver/riversqlite"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// lab is a journal and a constructor for engines on it.
type lab struct {
	journal interface {
		workflow.Journal
		OperationLog(ctx context.Context, id string, after int64, limit int) ([]fleet.LogLine, error)
	}
	engine func(kinds []workflow.Kind, o workflow.Options) (*workflow.Engine, error)
}

// start starts an engine that is stopped when the test ends.
func (l lab) start(t *testing.T, o workflow.Options, kinds ...workflow.Kind) *workflow.Engine {
	t.Helper()
	if o.Log == nil {
		o.Log = testLogger(t)
	}
	e, err := l.engine(kinds, o)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := e.Stop(ctx); err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	return e
}

func (l lab) logLines(t *testing.T, id string) (out []string) {
	t.Helper()
	lines, err := l.journal.OperationLog(t.Context(), id, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		out = append(out, line.Level+" "+line.Step+": "+line.Text)
	}
	return out
}

// forEachJournal runs a test in memory, on SQLite and on Postgres, each in a synctest bubble. Time advances only while all
// goroutines are blocked, except for Postgres's own clock.
func forEachJournal(t *testing.T, test func(t *testing.T, l lab)) {
	t.Helper()
	t.Parallel()
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(t, newMemoryLab(t)) })
	})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(t, newStoreLab(storetest.SQLite(t).Open(t))) })
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(t, newStoreLab(storetest.PostgresInBubble(t).Open(t))) })
	})
}

func newMemoryLab(t testing.TB) lab {
	j, driver := workflowtest.NewJournal(), workflowtest.NewRiverDriver(t)
	return lab{journal: j, engine: func(kinds []workflow.Kind, o workflow.Options) (*workflow.Engine, error) {
		return workflow.NewEngine(driver, j, kinds, o)
	}}
}

func newStoreLab(s *store.Store) lab {
	return lab{journal: s, engine: func(kinds []workflow.Kind, o workflow.Options) (*workflow.Engine, error) {
		o.PollOnly = s.BehindPooler()
		if db := s.SQLite(); db != nil {
			return workflow.NewEngine(riversqlite.New(db), s, kinds, o)
		}
		return workflow.NewEngine(riverpgxv5.New(s.Postgres()), s, kinds, o)
	}}
}

package workflow_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// burstKind returns a kind with many steps that each wait a few times.
func burstKind(nSteps, waits int, wait time.Duration, calls *atomic.Int64, late *atomic.Int64) workflow.Kind {
	var all []workflow.Step
	for i := range nSteps {
		all = append(all, newStep(fmt.Sprint("step ", i), func(ctx context.Context, run *workflow.Run) error {
			calls.Add(1)
			key := fmt.Sprint("looks ", i)
			n, err := workflow.Key[int](key).Get(run)
			if err != nil {
				return err
			}
			if until := run.Operation().WaitUntil; n > 0 {
				late.Add(int64(time.Since(until)))
			}
			if n == waits {
				return nil
			}
			if err := workflow.Key[int](key).Set(ctx, run, n+1); err != nil {
				return err
			}
			return workflow.Wait("the world", wait)
		}))
	}
	return workflow.Kind{Name: "burst", Steps: fixedSteps(all...)}
}

func TestABurstOfOperationsLosesNone(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var calls, late atomic.Int64
		kind := burstKind(3, 1, 20*time.Millisecond, &calls, &late)
		e := l.start(t, workflow.Options{Replica: "a"}, kind)
		l.start(t, workflow.Options{Replica: "b"}, kind)
		runBurst(t, l, e, 30)
		if got, want := calls.Load(), int64(30*3*2); got != want {
			t.Errorf("steps looked %d times, want %d: one ran twice or not at all", got, want)
		}
	})
}

func TestOperationsSurviveARestartOfPostgres(t *testing.T) {
	t.Parallel()
	server := storetest.DedicatedServer(t)
	l := newStoreLab(storetest.PostgresOn(t, server).Open(t))
	var calls, late atomic.Int64
	// The lease is the default. A quarter of it limits each write, and with fastOptions a busy machine completes few.
	const quickly = 100 * time.Millisecond
	o := workflow.Options{Backoff: quickly, ScanInterval: quickly, PollInterval: quickly}
	e := l.start(t, o, burstKind(6, 2, 50*time.Millisecond, &calls, &late))
	ids := enqueueBurst(t, e, 20)
	awaitCalls(t, &calls, 100)

	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	down := calls.Load()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}

	back := time.Now()
	awaitBurst(t, l, ids)
	t.Logf("stopped after %d looks, back for %s until all were done", down, time.Since(back).Round(time.Millisecond))
}

func awaitCalls(t *testing.T, calls *atomic.Int64, n int64) {
	t.Helper()
	err := wait.Until(t.Context(), "steps to run", 5*time.Millisecond, func(context.Context) (bool, error) { return calls.Load() >= n, nil })
	if err != nil {
		t.Fatal(err)
	}
}

func runBurst(t testing.TB, l lab, e *workflow.Engine, n int) {
	t.Helper()
	awaitBurst(t, l, enqueueBurst(t, e, n))
}

func enqueueBurst(t testing.TB, e *workflow.Engine, n int) []string {
	t.Helper()
	ids := make([]string, n)
	for i := range ids {
		op, err := e.Enqueue(t.Context(), workflow.Request{Kind: "burst", ServerID: fmt.Sprint("s", i)})
		if err != nil {
			t.Fatal(err)
		}
		ids[i] = op.ID
	}
	return ids
}

func awaitBurst(t testing.TB, l lab, ids []string) {
	t.Helper()
	for _, id := range ids {
		if op := workflowtest.Await(t, l.journal, id, time.Minute, workflowtest.IsFinal); op.State != fleet.Succeeded {
			t.Fatalf("operation %s is %s: %s", id, op.State, op.Error)
		}
	}
}

// BenchmarkOperations runs 200 operations of 12 steps that wait twice each.
func BenchmarkOperations(b *testing.B) {
	const ops, nSteps, waits, wait = 200, 12, 2, 200 * time.Millisecond
	bench := func(b *testing.B, open func(b *testing.B) lab) {
		for b.Loop() {
			b.StopTimer()
			l := open(b)
			var calls, late atomic.Int64
			e, err := l.engine([]workflow.Kind{burstKind(nSteps, waits, wait, &calls, &late)}, workflow.Options{})
			if err != nil {
				b.Fatal(err)
			}
			if err := e.Start(b.Context()); err != nil {
				b.Fatal(err)
			}
			b.StartTimer()
			begun := time.Now()
			runBurst(b, l, e, ops)
			took := time.Since(begun)
			b.StopTimer()
			if err := e.Stop(b.Context()); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(ops*nSteps)/took.Seconds(), "steps/s")
			b.ReportMetric(float64(calls.Load())/took.Seconds(), "looks/s")
			b.ReportMetric(float64(late.Load())/float64(ops*nSteps*waits)/1e6, "ms-late/wait")
			b.StartTimer()
		}
	}
	b.Run("sqlite", func(b *testing.B) {
		bench(b, func(b *testing.B) lab { return newStoreLab(storetest.SQLite(b).Open(b)) })
	})
	b.Run("postgres", func(b *testing.B) {
		bench(b, func(b *testing.B) lab { return newStoreLab(storetest.Postgres(b).Open(b)) })
	})
}

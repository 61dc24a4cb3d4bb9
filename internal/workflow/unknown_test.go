package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// isDeferred reports whether op waits for a replica that knows it.
func isDeferred(op fleet.Operation) bool {
	return op.State == fleet.Waiting && strings.Contains(op.WaitingFor, "supports this operation")
}

// An older release neither fails nor cancels an operation that it does not know, because it could not release its resources.
func TestAnOlderReplicaLeavesWhatItDoesNotKnow(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		for name, older := range map[string][]workflow.Kind{
			"kind": nil,
			"step": {{Name: "grow", Steps: fixedSteps(newStep("look", nil)), NeedsNoCleanup: func(op fleet.Operation) bool { return op.Step == "look" }, OnCancel: func(context.Context, *workflow.Run) error {
				t.Error("an older release cleans up after a step that it does not know")
				return nil
			}}},
		} {
			for _, cancel := range []bool{false, true} {
				var tr trace
				newer := workflow.Kind{Name: "grow", Steps: fixedSteps(newStep("grow", func(context.Context, *workflow.Run) error {
					if tr.add("grow"); tr.count("grow") == 1 {
						return workflow.Wait("more", time.Second)
					}
					return nil
				})), OnCancel: func(context.Context, *workflow.Run) error { tr.add("let go"); return nil }}
				what := fmt.Sprintf("%s, cancelled %v", name, cancel)

				first := l.start(t, fastOptions("first "+what), newer)
				id := enqueue(t, first, workflow.Request{Kind: "grow", ServerID: what})
				workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Waiting))
				stopEngine(t, first)

				o := fastOptions("old " + what)
				o.MaxAttempts = 1
				old := l.start(t, o, older...)
				workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, isDeferred)
				if cancel {
					if err := old.Cancel(t.Context(), id, "ada"); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(12 * time.Second) // several checks

				second := l.start(t, fastOptions("second "+what), newer)
				op := workflowtest.Await(t, l.journal, id, raceSlowdown*time.Minute, workflowtest.IsFinal)
				wantTrace, state := "grow grow", fleet.Succeeded
				if cancel {
					wantTrace, state = "grow let go", fleet.Cancelled
				}
				if got := strings.Join(tr.all(), " "); op.State != state || got != wantTrace || op.Steps[0].Attempts != 1 || op.Error != "" {
					t.Errorf("%s: it is %s (%s) after %q and %d attempts", what, op.State, op.Error, got, op.Steps[0].Attempts)
				}
				stopEngine(t, old)
				stopEngine(t, second)
			}
		}
	})
}

func stopEngine(t *testing.T, e *workflow.Engine) {
	t.Helper()
	if err := e.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// An operation that no replica knows eventually fails, with the reason.
func TestAnOperationUnknownToAllReplicasFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newMemoryLab(t)
		for _, cancel := range []bool{false, true} {
			e, err := l.engine([]workflow.Kind{{Name: "gone", Steps: fixedSteps(newStep("x", nil))}}, fastOptions("before"))
			if err != nil {
				t.Fatal(err)
			}
			id := enqueue(t, e, workflow.Request{Kind: "gone", ServerID: "s1"})
			o := workflow.Options{PollInterval: 5 * time.Second, ScanInterval: 10 * time.Second}
			now := []*workflow.Engine{l.start(t, o), l.start(t, o)}
			workflowtest.Await(t, l.journal, id, time.Minute, isDeferred)
			want := fleet.Failed
			if cancel {
				want = fleet.Cancelled
				if err := now[0].Cancel(t.Context(), id, "ada"); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(14 * time.Minute)
			if op, err := l.journal.Operation(t.Context(), id); err != nil || op.State.IsFinal() {
				t.Errorf("it is %s too soon, %v", op.State, err)
			}
			if op := workflowtest.Await(t, l.journal, id, 2*time.Minute, workflowtest.IsFinal); op.State != want {
				t.Errorf("it is %s, want %s", op.State, want)
			}
			if log := strings.Join(l.logLines(t, id), "\n"); !strings.Contains(log, "this version does not support operation gone") {
				t.Errorf("its log is %s", log)
			}
			for _, e := range now {
				stopEngine(t, e)
			}
		}
	})
}

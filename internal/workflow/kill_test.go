package workflow_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// allFeaturesKinds returns an operation, and its child, that uses every feature: it saves a value, waits, asks, starts a child
// and fails once.
func allFeaturesKinds(tr *trace) []workflow.Kind {
	return []workflow.Kind{
		{Name: "child", Steps: fixedSteps(newStep("work", func(ctx context.Context, run *workflow.Run) error {
			tr.add("child")
			return nil
		}))},
		{Name: "mission", Steps: fixedSteps(
			newStep("prepare", func(ctx context.Context, run *workflow.Run) error {
				tr.add("prepare")
				return textKey("token").Set(ctx, run, "t1")
			}),
			newStep("wait", func(ctx context.Context, run *workflow.Run) error {
				if tr.add("wait"); tr.count("wait") < 3 {
					return workflow.Wait("the world", 20*time.Millisecond).WithTimeout(20 * time.Second)
				}
				return nil
			}),
			newStep("ask", func(ctx context.Context, run *workflow.Run) error {
				answer, ok := run.Answer()
				if !ok {
					return workflow.Ask(fleet.Question{Text: "go on?"})
				}
				tr.add("answer %s", answer)
				return nil
			}),
			newStep("delegate", func(ctx context.Context, run *workflow.Run) error {
				id, err := run.StartChild(ctx, workflow.Request{Kind: "child", Key: "only"})
				if err != nil {
					return err
				}
				children, err := run.Children(ctx)
				if err != nil {
					return err
				}
				if len(children) != 1 || children[0].ID != id {
					tr.add("not one child")
				}
				if !children[0].State.IsFinal() {
					return workflow.Wait("its child", 50*time.Millisecond)
				}
				return nil
			}),
			newStep("finish", func(ctx context.Context, run *workflow.Run) error {
				if token, ok, err := textKey("token").Lookup(run); !ok || token != "t1" || err != nil {
					tr.add("the token is lost")
				}
				tr.add("finish")
				return nil
			}),
		)},
	}
}

func TestAnOperationSurvivesACrashAnywhere(t *testing.T) {
	t.Parallel()
	workflowtest.KillEverywhere(t, func(t *testing.T) workflowtest.Scenario {
		var tr trace
		l := newMemoryLab(t)
		return workflowtest.Scenario{
			Journal: l.journal,
			NewEngine: func(o workflow.Options) (*workflow.Engine, error) {
				o.Log = testLogger(t)
				return l.engine(allFeaturesKinds(&tr), o)
			},
			Begin: func(ctx context.Context, e *workflow.Engine) (string, error) {
				op, err := e.Enqueue(ctx, workflow.Request{Kind: "mission", ServerID: "s1"})
				return op.ID, err
			},
			Answer:  func(string) string { return "yes" },
			Timeout: 15 * time.Second,
			Check:   func(t *testing.T, op fleet.Operation) { checkAllFeaturesRun(t, op, tr.all()) },
		}
	})
}

// checkAllFeaturesRun checks that all steps ran in order, and that only interrupted steps were repeated.
func checkAllFeaturesRun(t *testing.T, op fleet.Operation, traced []string) {
	t.Helper()
	if op.State != fleet.Succeeded {
		t.Errorf("operation is %s: %s", op.State, op.Error)
	}
	want := []string{"prepare", "wait", "answer yes", "child", "finish"}
	if got := slices.Compact(slices.Clone(traced)); !slices.Equal(got, want) {
		t.Errorf("it did %q, want each of %q, in this order", traced, want)
	}
	for _, s := range op.Steps {
		if s.State != fleet.Succeeded || s.Attempts > 2 {
			t.Errorf("step is %+v", s)
		}
	}
}

func TestAnOperationSurvivesACrashOnRealDatabases(t *testing.T) {
	t.Parallel()
	for _, p := range []struct {
		reason string
		after  int64 // number of writes
	}{{"before the first write", 1}, {"in the middle", 5}} {
		t.Run(p.reason, func(t *testing.T) {
			forEachJournal(t, func(t *testing.T, l lab) {
				var tr trace
				var writes atomic.Int64
				o := fastOptions("one")
				o.SingleReplica = true
				dead := make(chan struct{})
				hooked := o
				hooked.BeforeWrite = func(fleet.Operation, string) error {
					n := writes.Add(1)
					if n == p.after {
						close(dead)
					}
					if n >= p.after {
						return context.Canceled
					}
					return nil
				}
				first, err := l.engine(allFeaturesKinds(&tr), hooked)
				if err != nil {
					t.Fatal(err)
				}
				if err := first.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				id := enqueue(t, first, workflow.Request{Kind: "mission", ServerID: "s1"})
				<-dead
				if err := first.Stop(t.Context()); err != nil {
					t.Fatal(err)
				}
				second := l.start(t, o, allFeaturesKinds(&tr)...)
				workflowtest.Await(t, l.journal, id, raceSlowdown*10*time.Second, workflowtest.InState(fleet.Asking))
				if err := second.Answer(t.Context(), id, "yes", "anna"); err != nil {
					t.Fatal(err)
				}
				checkAllFeaturesRun(t, workflowtest.Await(t, l.journal, id, raceSlowdown*10*time.Second, workflowtest.IsFinal), tr.all())
			})
		})
	}
}

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// trace records what steps did, in order.
type trace struct {
	mu    sync.Mutex
	lines []string
}

func (tr *trace) add(format string, args ...any) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.lines = append(tr.lines, fmt.Sprintf(format, args...))
}

func (tr *trace) reset() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.lines = nil
}

func (tr *trace) all() []string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return slices.Clone(tr.lines)
}

func (tr *trace) count(line string) (n int) {
	for _, l := range tr.all() {
		if l == line {
			n++
		}
	}
	return n
}

func fixedSteps(all ...workflow.Step) func(*workflow.Run) ([]workflow.Step, error) {
	return func(*workflow.Run) ([]workflow.Step, error) { return all, nil }
}

func newStep(name string, do func(ctx context.Context, run *workflow.Run) error) workflow.Step {
	return workflow.Step{Name: name, Do: do}
}

func enqueue(t *testing.T, e *workflow.Engine, req workflow.Request) string {
	t.Helper()
	op, err := e.Enqueue(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return op.ID
}

func TestStepsRunInOrderAndAreWrittenDown(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		type input struct{ Disk string }
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("one", func(ctx context.Context, run *workflow.Run) error {
				var in input
				if err := run.Input(&in); err != nil {
					return err
				}
				tr.add("one %s", in.Disk)
				run.Log(ctx, "disk %s", in.Disk)
				run.Progress(ctx, 5, 10, "bytes")
				return textKey("disk").Set(ctx, run, in.Disk)
			}),
			newStep("two", func(ctx context.Context, run *workflow.Run) error {
				disk, ok, err := textKey("disk").Lookup(run)
				tr.add("two %v %s attempt %d", ok, disk, run.Attempt())
				run.Warn(ctx, "nearly done")
				return err
			}),
		)})
		begun := time.Now()
		id := enqueue(t, e, workflow.Request{Kind: "install", ServerID: "s1", Actor: "anna", Input: input{"sda"}})
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal)
		t.Logf("%s after Enqueue", time.Since(begun).Round(time.Millisecond))
		if got, want := tr.all(), []string{"one sda", "two true sda attempt 1"}; !slices.Equal(got, want) {
			t.Errorf("steps did %q, want %q", got, want)
		}
		if op.State != fleet.Succeeded || op.FinishedAt.IsZero() || op.Done != 0 || op.Actor != "anna" {
			t.Errorf("operation is %+v", op)
		}
		for _, s := range op.Steps {
			if s.State != fleet.Succeeded || s.Attempts != 1 || s.StartedAt.IsZero() || s.FinishedAt.IsZero() {
				t.Errorf("step is %+v", s)
			}
		}
		if got := l.logLines(t, id); !slices.Equal(got, []string{"info one: disk sda", "warn two: nearly done"}) {
			t.Errorf("log is %q", got)
		}
	})
}

func TestAStepThatWaitsRunsAgain(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var mu sync.Mutex
		var calls []time.Time
		seen := false
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "boot", Steps: fixedSteps(
			newStep("wait", func(ctx context.Context, run *workflow.Run) error {
				mu.Lock()
				defer mu.Unlock()
				if calls = append(calls, time.Now()); len(calls) < 4 || !seen {
					return workflow.Wait("the server to boot", 200*time.Millisecond)
				}
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "boot"})
		waiting := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Waiting))
		mu.Lock()
		seen = true
		mu.Unlock()
		if waiting.WaitingFor != "the server to boot" || waiting.WaitUntil.IsZero() {
			t.Errorf("waits for %q until %s", waiting.WaitingFor, waiting.WaitUntil)
		}
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal)
		if op.State != fleet.Succeeded || op.WaitingFor != "" || op.Steps[0].Attempts != 1 {
			t.Errorf("operation is %+v", op)
		}
		for i := 1; i < len(calls); i++ {
			if d := calls[i].Sub(calls[i-1]); d < 195*time.Millisecond {
				t.Errorf("look %d came after %s, want 200ms", i, d)
			}
		}
	})
}

func TestAWaitThatTakesTooLongFailsWithItsReason(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "boot", Steps: fixedSteps(
			newStep("wait", func(ctx context.Context, run *workflow.Run) error {
				return workflow.Wait("rescue system to answer SSH", 20*time.Millisecond).WithTimeout(100 * time.Millisecond).WithHint("look at the console")
			}),
		)})
		op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: "boot"}), raceSlowdown*5*time.Second, workflowtest.IsFinal)
		if op.State != fleet.Failed || op.Error != "timed out after 100 ms waiting for rescue system to answer SSH" || op.Hint != "look at the console" {
			t.Errorf("operation is %s: %q (%s)", op.State, op.Error, op.Hint)
		}
	})
}

func TestWakeShortensAWait(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var calls trace
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "boot", Steps: fixedSteps(
			newStep("wait", func(ctx context.Context, run *workflow.Run) error {
				if calls.add("look"); calls.count("look") < 2 {
					return workflow.Wait("the config to be fetched", time.Hour)
				}
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "boot"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Waiting))
		if err := e.Wake(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Succeeded))
		if err := e.Wake(t.Context(), id); err != nil {
			t.Errorf("waking a finished operation: %v", err)
		}
	})
}

func TestAQuestionStopsUntilItIsAnswered(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "wipe", Steps: fixedSteps(
			newStep("ask", func(ctx context.Context, run *workflow.Run) error {
				answer, ok := run.Answer()
				if !ok {
					return workflow.Ask(fleet.Question{Text: "wipe sda of db-1?", Answers: []string{"yes"}})
				}
				tr.add("answer %s", answer)
				if tr.count("answer yes") == 1 {
					return workflow.Wait("the disk", 10*time.Millisecond)
				}
				return nil
			}),
			newStep("next", func(ctx context.Context, run *workflow.Run) error {
				if _, ok := run.Answer(); ok {
					tr.add("an answer of an earlier step")
				}
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "wipe"})
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Asking))
		if op.Question.Text != "wipe sda of db-1?" {
			t.Errorf("it asks %q", op.Question.Text)
		}
		for _, wrong := range []string{"", "perhaps"} {
			if err := e.Answer(t.Context(), id, wrong, "anna"); fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" {
				t.Errorf("the answer %q gives %v", wrong, err)
			}
		}
		if err := e.Answer(t.Context(), id, "yes", "anna"); err != nil {
			t.Fatal(err)
		}
		op = workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal)
		if got := tr.all(); op.State != fleet.Succeeded || !slices.Equal(got, []string{"answer yes", "answer yes"}) || op.Question.Text != "" {
			t.Errorf("operation is %s, steps did %q, question %q", op.State, got, op.Question.Text)
		}
		if err := e.Answer(t.Context(), id, "yes", "anna"); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("an answer nobody asked for gives %v", err)
		}
	})
}

func TestErrorsAreRetriedOrFailByTheirKind(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		cases := []struct {
			reason   string
			err      func(now time.Time) error
			attempts int
			state    fleet.OperationState
			hint     string
		}{
			{"an unknown error is tried again until attempts are used up", func(time.Time) error { return errors.New("robot: 503") }, 3, fleet.Failed, ""},
			{"refused is permanent, and its hint is kept", func(time.Time) error {
				return fmt.Errorf("disk: %w", fleet.Errorf(fleet.Refused, "data on sda").WithHint("wipe it"))
			}, 1, fleet.Failed, "wipe it"},
			{"what a step calls permanent is", func(time.Time) error { return workflow.Permanent(errors.New("no")) }, 1, fleet.Failed, ""},
			{"a permanent kind inside Retry is tried again", func(time.Time) error {
				return workflow.Retry(fleet.Errorf(fleet.NotFound, "not yet"), 10*time.Millisecond)
			}, 3, fleet.Failed, ""},
			{"a panic is a bug: permanent", func(time.Time) error { panic("boom") }, 1, fleet.Failed, "see the manager's log for details, and report this bug"},
		}
		var kinds []workflow.Kind
		for i, c := range cases {
			kinds = append(kinds, workflow.Kind{Name: fmt.Sprint("case", i), Steps: fixedSteps(
				newStep("do", func(context.Context, *workflow.Run) error { return c.err(time.Now()) }),
			)})
		}
		e := l.start(t, workflow.Options{MaxAttempts: 3, Backoff: 10 * time.Millisecond}, kinds...)
		for i, c := range cases {
			op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: fmt.Sprint("case", i)}), raceSlowdown*5*time.Second, workflowtest.IsFinal)
			if op.State != c.state || op.Steps[0].Attempts != c.attempts || op.Hint != c.hint || op.Error == "" || strings.Contains(op.Error, "boom") {
				t.Errorf("%s: %s after %d attempts: %q (%s)", c.reason, op.State, op.Steps[0].Attempts, op.Error, op.Hint)
			}
		}
	})
}

type budgetError struct{ until time.Time }

func (b *budgetError) Error() string      { return "budget used up" }
func (b *budgetError) Unwrap() error      { return fleet.Errorf(fleet.Exhausted, "used up") }
func (b *budgetError) RetryAt() time.Time { return b.until }

func TestAUsedUpBudgetWaitsTillItComesBack(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var mu sync.Mutex
		var refillTimes []time.Time // the budget's refill time at each attempt
		back := false
		e := l.start(t, workflow.Options{MaxAttempts: 1}, workflow.Kind{Name: "reset", Steps: fixedSteps(
			newStep("reset", func(context.Context, *workflow.Run) error {
				mu.Lock()
				defer mu.Unlock()
				if back {
					return nil
				}
				refillTimes = append(refillTimes, time.Now().Add(300*raceSlowdown*time.Millisecond))
				return fmt.Errorf("reset db-1: %w", &budgetError{refillTimes[len(refillTimes)-1]})
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "reset"})
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Waiting))
		mu.Lock()
		back = true
		if !slices.ContainsFunc(refillTimes, func(until time.Time) bool { return op.WaitUntil.Sub(until).Abs() <= 2*time.Millisecond }) || op.Error == "" {
			t.Errorf("it waits until %s, want one of %s; error %q", op.WaitUntil, refillTimes, op.Error)
		}
		mu.Unlock()
		op = workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal)
		if op.State != fleet.Succeeded || op.Error != "" {
			t.Errorf("operation is %s: %s", op.State, op.Error)
		}
	})
}

func TestRetryResumesAtTheCurrentStep(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("one", func(context.Context, *workflow.Run) error { tr.add("one"); return nil }),
			newStep("two", func(context.Context, *workflow.Run) error {
				if tr.add("two"); tr.count("two") == 1 {
					return fleet.Errorf(fleet.Refused, "not now")
				}
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "install", ServerID: "s1"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Failed))
		if err := e.RetryFrom(t.Context(), id, "anna", "", nil); err != nil {
			t.Fatal(err)
		}
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Succeeded))
		if got := tr.all(); !slices.Equal(got, []string{"one", "two", "two"}) || op.Error != "" {
			t.Errorf("steps did %q, error %q", got, op.Error)
		}
		if err := e.RetryFrom(t.Context(), id, "anna", "", nil); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("retrying what succeeded gives %v", err)
		}
	})
}

func TestRetryFromAnEarlierStepReplacesValues(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("one", func(ctx context.Context, run *workflow.Run) error {
				if _, known, err := textKey("boot").Lookup(run); known || err != nil {
					tr.add("remembered")
				}
				tr.add("one")
				return errors.Join(textKey("boot").Set(ctx, run, "first"), textKey("plan").Set(ctx, run, "kept"))
			}),
			newStep("two", func(_ context.Context, run *workflow.Run) error {
				if tr.add("two"); tr.count("two") == 1 {
					return fleet.Errorf(fleet.Refused, "not now")
				}
				if _, known, err := textKey("plan").Lookup(run); !known || err != nil {
					tr.add("forgot the plan")
				}
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "install", ServerID: "s1"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Failed))
		if err := e.RetryFrom(t.Context(), id, "anna", "one", workflow.Clear(textKey("boot"))); err != nil {
			t.Fatal(err)
		}
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Succeeded))
		if got := tr.all(); !slices.Equal(got, []string{"one", "two", "one", "two"}) {
			t.Errorf("steps did %q", got)
		}
		for _, s := range op.Steps {
			if s.State != fleet.Succeeded || s.Attempts != 2 || s.Error != "" {
				t.Errorf("step %+v", s)
			}
		}
	})
}

func TestAServerHasOneActiveOperation(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		release := make(chan struct{})
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("wait", func(context.Context, *workflow.Run) error {
				select {
				case <-release:
					return nil
				default:
					return workflow.Wait("the test", 20*time.Millisecond)
				}
			}),
		)})
		n := workflow.Request{Kind: "install", ServerID: "s1"}
		first := enqueue(t, e, n)
		if _, err := e.Enqueue(t.Context(), n); fleet.KindOf(err) != fleet.Conflict || !strings.Contains(err.Error(), first) {
			t.Errorf("a second operation gives %v, want a conflict that names %s", err, first)
		}
		if err := e.Cancel(t.Context(), first, "anna"); err != nil {
			t.Fatal(err)
		}
		second := enqueue(t, e, n)
		if err := e.RetryFrom(t.Context(), first, "anna", "", nil); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("retrying the first beside the second gives %v", err)
		}
		close(release)
		workflowtest.Await(t, l.journal, second, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Succeeded))
	})
}

func TestCancelStopsARunningStepAndCleansUp(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		kind := workflow.Kind{
			Name: "install",
			Steps: fixedSteps(newStep("long", func(ctx context.Context, run *workflow.Run) error {
				tr.add("enter")
				<-ctx.Done()
				tr.add("leave")
				return ctx.Err()
			})),
			OnCancel: func(ctx context.Context, run *workflow.Run) error {
				tr.add("clean %s", run.Operation().Step)
				return nil
			},
		}
		other := l.start(t, workflow.Options{Replica: "a"}, kind) // the cancelling replica may differ from the running one
		e := l.start(t, workflow.Options{Replica: "b"}, kind)
		for i := range 4 {
			id := enqueue(t, e, workflow.Request{Kind: "install", ServerID: fmt.Sprint("s", i)})
			workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, func(op fleet.Operation) bool { return tr.count("enter") == i+1 })
			begun := time.Now()
			asked := []*workflow.Engine{e, other}[i%2]
			if err := asked.Cancel(t.Context(), id, "anna"); err != nil {
				t.Fatal(err)
			}
			op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal)
			if d := time.Since(begun); op.State != fleet.Cancelled || op.Steps[0].State != fleet.Cancelled || d > 2*time.Second {
				t.Errorf("operation is %s after %s: %+v", op.State, d, op.Steps)
			}
			want := []string{"enter", "leave", "clean long"}
			if got := tr.all(); !slices.Equal(got[len(got)-3:], want) {
				t.Errorf("it did %q, want %q at last", got, want)
			}
		}
	})
}

func TestCleanUpAfterAFailureIsTriedAgain(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		e := l.start(t, workflow.Options{Backoff: 10 * time.Millisecond}, workflow.Kind{
			Name: "install",
			Steps: fixedSteps(newStep("do", func(context.Context, *workflow.Run) error {
				return fleet.Errorf(fleet.Invalid, "bad").WithHint("fix it")
			})),
			OnFail: func(ctx context.Context, run *workflow.Run) error {
				if tr.add("clean"); tr.count("clean") < 3 {
					return errors.New("not yet")
				}
				return nil
			},
		})
		op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: "install"}), raceSlowdown*5*time.Second, workflowtest.IsFinal)
		if op.State != fleet.Failed || op.Error != "bad" || op.Hint != "fix it" || tr.count("clean") != 3 {
			t.Errorf("operation is %s: %q (%s) after %d clean-ups", op.State, op.Error, op.Hint, tr.count("clean"))
		}
	})
}

func TestStopReleasesRunningOperations(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		kind := workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("long", func(ctx context.Context, run *workflow.Run) error {
				if tr.add("enter"); tr.count("enter") == 1 {
					<-ctx.Done()
					return ctx.Err()
				}
				return nil
			}),
		)}
		e := l.start(t, workflow.Options{Replica: "a"}, kind)
		id := enqueue(t, e, workflow.Request{Kind: "install"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, func(fleet.Operation) bool { return tr.count("enter") == 1 })
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if err := e.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		l.start(t, workflow.Options{Replica: "b"}, kind)
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.IsFinal) // far less than the lease
		if op.State != fleet.Succeeded || op.Error != "" {
			t.Errorf("operation is %s: %s", op.State, op.Error)
		}
	})
}

func testLogger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

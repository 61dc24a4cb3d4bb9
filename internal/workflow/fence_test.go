package workflow_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// fastOptions returns short timeouts that still satisfy the lease constraint.
func fastOptions(replica string) workflow.Options {
	return workflow.Options{
		Replica: replica, Lease: raceSlowdown * time.Second, SliceBudget: raceSlowdown * 200 * time.Millisecond, StepTimeout: raceSlowdown * 600 * time.Millisecond,
		ScanInterval: 100 * time.Millisecond, PollInterval: 100 * time.Millisecond,
	}
}

func TestAPausedReplicaIsFencedAndItsStepNotCompletedTwice(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		pause := make(chan struct{})
		kind := func(replica string) workflow.Kind {
			return workflow.Kind{Name: "install", Steps: fixedSteps(
				newStep("write", func(ctx context.Context, run *workflow.Run) error {
					tr.add("%s enters", replica)
					if tr.count("a enters") == 1 && replica == "a" {
						<-pause // simulates a frozen process, which ignores even its context
						tr.add("a's late write fails: %v", errors.Is(textKey("who").Set(context.WithoutCancel(ctx), run, "a"), workflow.ErrFenced))
						return nil
					}
					return textKey("who").Set(ctx, run, replica)
				}),
				newStep("check", func(ctx context.Context, run *workflow.Run) error {
					who, err := textKey("who").Get(run)
					tr.add("written by %s", who)
					return err
				}),
			)}
		}
		a := l.start(t, fastOptions("a"), kind("a"))
		id := enqueue(t, a, workflow.Request{Kind: "install", ServerID: "s1"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, func(fleet.Operation) bool { return tr.count("a enters") == 1 })
		l.start(t, fastOptions("b"), kind("b"))
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*10*time.Second, workflowtest.IsFinal)
		close(pause)
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, func(fleet.Operation) bool { return tr.count("a's late write fails: true") == 1 })
		want := []string{"a enters", "b enters", "written by b", "a's late write fails: true"}
		if got := tr.all(); op.State != fleet.Succeeded || !slices.Equal(got, want) {
			t.Errorf("operation is %s, it did %q, want %q", op.State, got, want)
		}
		after, err := l.journal.Operation(t.Context(), id)
		if err != nil || !slices.Equal(after.Steps, op.Steps) || after.Steps[0].Attempts != 2 {
			t.Errorf("steps are %+v, before the late write they were %+v (%v)", after.Steps, op.Steps, err)
		}
		if got := l.logLines(t, id); len(got) != 1 || !strings.Contains(got[0], "the manager that ran it stopped unexpectedly") {
			t.Errorf("log is %q", got)
		}
	})
}

// A step cancelled through another replica keeps running until its own replica notices. Later requests wait for that.
func TestNothingBeginsBeforeACancelledStepHasStopped(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		var inside atomic.Int32
		kind := workflow.Kind{Name: "reboot", Steps: fixedSteps(newStep("reboot", func(ctx context.Context, _ *workflow.Run) error {
			if inside.Add(1) > 1 {
				t.Error("two are in the step")
			}
			defer inside.Add(-1)
			tr.add("enter")
			if tr.count("enter")%2 == 0 {
				return nil
			}
			<-ctx.Done()
			time.Sleep(50 * time.Millisecond) // until it has stopped
			return ctx.Err()
		}))}
		a := l.start(t, fastOptions("a"), kind)
		for i, again := range []func(b *workflow.Engine, id string) (string, error){
			func(b *workflow.Engine, id string) (string, error) {
				return id, b.RetryFrom(t.Context(), id, "ada", "", nil)
			},
			func(b *workflow.Engine, _ string) (string, error) {
				return enqueue(t, b, workflow.Request{Kind: "reboot", ServerID: "s1"}), nil
			},
		} {
			id := enqueue(t, a, workflow.Request{Kind: "reboot", ServerID: "s1"})
			workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, func(fleet.Operation) bool { return tr.count("enter") == 2*i+1 })
			b := l.start(t, fastOptions(fmt.Sprint("b", i)), kind)
			err := b.Cancel(t.Context(), id, "ada")
			if err == nil {
				id, err = again(b, id)
			}
			if err != nil {
				t.Fatal(err)
			}
			op := workflowtest.Await(t, l.journal, id, raceSlowdown*10*time.Second, workflowtest.IsFinal)
			if op.State != fleet.Succeeded || tr.count("enter") != 2*i+2 {
				t.Errorf("it is %s (%s) after %q", op.State, op.Error, tr.all())
			}
		}
	})
}

func TestAStepsContextEndsBeforeTheLease(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		kind := workflow.Kind{Name: "slow", Steps: fixedSteps(
			newStep("slow", func(ctx context.Context, run *workflow.Run) error {
				tr.add("enter")
				defer tr.add("leave")
				<-ctx.Done()
				return ctx.Err()
			}),
		)}
		o := fastOptions("a")
		o.MaxAttempts, o.Backoff = 2, 10*time.Millisecond
		e := l.start(t, o, kind)
		o.Replica = "b"
		l.start(t, o, kind)
		op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: "slow"}), raceSlowdown*10*time.Second, workflowtest.IsFinal)
		if got := tr.all(); !slices.Equal(got, []string{"enter", "leave", "enter", "leave"}) {
			t.Errorf("two replicas were in one step: %q", got)
		}
		if op.State != fleet.Failed || !strings.HasPrefix(op.Error, "timed out after ") {
			t.Errorf("operation is %s: %q", op.State, op.Error)
		}
	})
}

// TestAKilledProcessIsReplaced starts this test binary as a child and kills it in the middle of a step.
func TestAKilledProcessIsReplaced(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, d storetest.Database, single bool) {
		s := d.Open(t)
		var tr trace
		parent := newStoreLab(s)
		o := fastOptions("survivor")
		if single {
			o.Replica, o.SingleReplica, o.Lease = "child", true, time.Hour // only ReleaseLeases can free it
		}
		before := startAndKill(t, d.Options, s, o.Lease)
		killed := time.Now()
		parent.start(t, o, victimKind(func(string) { tr.add("again") }, nil))
		op := workflowtest.Await(t, s, before.ID, raceSlowdown*30*time.Second, workflowtest.IsFinal)
		t.Logf("done %s after kill -9, with a lease of %s", time.Since(killed).Round(time.Millisecond), o.Lease)
		if op.State != fleet.Succeeded || tr.count("again") == 0 || op.Steps[1].Attempts <= tr.count("again") || op.Steps[0] != before.Steps[0] {
			t.Errorf("operation is %s (%s), steps %+v, survivor did %q", op.State, op.Error, op.Steps, tr.all())
		}
	}
	t.Run("sqlite, started again", func(t *testing.T) { t.Parallel(); run(t, storetest.SQLite(t), true) })
	t.Run("sqlite, by lease", func(t *testing.T) { t.Parallel(); run(t, storetest.SQLite(t), false) })
	t.Run("postgres, another replica", func(t *testing.T) { t.Parallel(); run(t, storetest.Postgres(t), false) })
}

// victimKind returns a kind whose second step calls onEnter and then waits on block.
func victimKind(onEnter func(id string), block <-chan struct{}) workflow.Kind {
	return workflow.Kind{Name: "victim", Steps: fixedSteps(
		newStep("first", func(context.Context, *workflow.Run) error { return nil }),
		newStep("second", func(ctx context.Context, run *workflow.Run) error {
			onEnter(run.ID())
			if block != nil {
				<-block
			}
			return nil
		}),
	)}
}

const childEnvVar = "WORKFLOW_TEST_CHILD"

// startAndKill starts an operation in a child process and kills the process during the second step.
func startAndKill(t *testing.T, o store.Options, s *store.Store, lease time.Duration) (before fleet.Operation) {
	t.Helper()
	child := exec.Command(os.Args[0], "-test.run=^TestChildProcess$", "-test.v")
	task, err := json.Marshal(childTask{DataDir: o.DataDir, DatabaseURL: o.DatabaseURL, Lease: lease})
	if err != nil {
		t.Fatal(err)
	}

	child.Env = append(os.Environ(), childEnvVar+"="+string(task))
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()

	var seen []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		seen = append(seen, lines.Text())
		if _, id, ok := strings.Cut(lines.Text(), "inside "); ok {
			op, err := s.Operation(t.Context(), id)
			if err != nil || op.State != fleet.Running || op.Step != "second" {
				t.Errorf("before the kill the operation is %s at %q (%v)", op.State, op.Step, err)
			}
			return op
		}
	}
	t.Fatalf("the child ended by itself: %s", strings.Join(seen, "\n"))

	return fleet.Operation{}
}

type childTask struct {
	DataDir, DatabaseURL string
	Lease                time.Duration
}

// TestChildProcess is the process that startAndKill kills. It does nothing when run directly.
func TestChildProcess(t *testing.T) {
	text := os.Getenv(childEnvVar)
	if text == "" {
		return
	}
	var task childTask
	if err := json.Unmarshal([]byte(text), &task); err != nil {
		t.Fatal(err)
	}
	s := storetest.Database{Options: store.Options{DataDir: task.DataDir, DatabaseURL: task.DatabaseURL, Box: storetest.SealBox(t)}}.Open(t)
	o := fastOptions("child")
	o.Lease = task.Lease
	e, err := newStoreLab(s).engine([]workflow.Kind{victimKind(func(id string) { fmt.Println("inside " + id) }, make(chan struct{}))}, o)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Enqueue(t.Context(), workflow.Request{Kind: "victim", ServerID: "s1"}); err != nil {
		t.Fatal(err)
	}
	<-t.Context().Done() // never returns: the process is killed
}

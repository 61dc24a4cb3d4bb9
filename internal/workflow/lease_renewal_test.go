package workflow_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// A long step outlasts a lease without another replica starting it. A step that never returns times out.
func TestALongStepKeepsItsLease(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		lasts := func(d time.Duration) func(context.Context, *workflow.Run) error {
			return func(ctx context.Context, _ *workflow.Run) error {
				tr.add("enter")
				defer tr.add("leave")
				select {
				case <-time.After(d):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
		kind := func(name string, long, takes time.Duration) workflow.Kind {
			return workflow.Kind{Name: name, Steps: fixedSteps(workflow.Step{Name: "copy", Timeout: long, Do: lasts(takes)}, newStep("look", func(context.Context, *workflow.Run) error { return nil }))}
		}
		kinds := []workflow.Kind{kind("long", time.Minute, raceSlowdown*2500*time.Millisecond), kind("endless", raceSlowdown*1500*time.Millisecond, time.Hour)}

		o := fastOptions("a")
		o.MaxAttempts = 1
		e := l.start(t, o, kinds...)
		o.Replica = "b"
		l.start(t, o, kinds...)
		for name, want := range map[string]fleet.OperationState{"long": fleet.Succeeded, "endless": fleet.Failed} {
			before := len(tr.all())
			op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: name}), raceSlowdown*20*time.Second, workflowtest.IsFinal)
			if got := tr.all()[before:]; !slices.Equal(got, []string{"enter", "leave"}) || op.State != want {
				t.Errorf("%s is %s (%s), and went %q", name, op.State, op.Error, got)
			}
		}
	})
}

// A replica's database connections hang during a long step. If new connections hang too, the step ends before another replica starts it.
func TestALongStepEndsWithItsConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if who := runWithHungConnections(t, 30*time.Second); who != "ab" {
			t.Errorf("the replicas %s were in the step, want first a, then b", who)
		}
	})
}

// If new connections work, the step continues.
func TestALongStepOutlivesHungConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if who := runWithHungConnections(t, 0); who != "a" {
			t.Errorf("the replicas %s were in the step, want a alone", who)
		}
	})
}

// runWithHungConnections starts a long step on replica a, then hangs its connections, including new ones for a while. It returns
// the replicas that ran the step, which must never overlap.
func runWithHungConnections(t *testing.T, hangDuration time.Duration) (replicas string) {
	t.Helper()
	d := storetest.PostgresInBubble(t)
	viaProxy, hang := d.WithBlackhole(t)
	var tr trace
	kind := func(replica string) workflow.Kind {
		return workflow.Kind{Name: "copy", Steps: fixedSteps(workflow.Step{Name: "copy", Timeout: time.Hour, Do: func(ctx context.Context, _ *workflow.Run) error {
			tr.add("%s enters", replica)
			defer tr.add("%s leaves", replica)
			select {
			case <-time.After(time.Minute):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}})}
	}

	a, b := newStoreLab(viaProxy.Open(t)), newStoreLab(d.Open(t))
	id := enqueue(t, a.start(t, workflow.Options{Replica: "a"}, kind("a")), workflow.Request{Kind: "copy"})
	workflowtest.Await(t, b.journal, id, time.Minute, func(fleet.Operation) bool { return tr.count("a enters") == 1 })
	b.start(t, workflow.Options{Replica: "b"}, kind("b"))
	synctest.Wait() // otherwise an open transaction would keep its locks
	hang(hangDuration)
	time.Sleep(90 * time.Second) // the step has ended by then, or will soon
	op := workflowtest.Await(t, b.journal, id, 10*time.Minute, workflowtest.IsFinal)
	if op.State != fleet.Succeeded {
		t.Errorf("it is %s: %s", op.State, op.Error)
	}
	traced := tr.all()
	for pair := range slices.Chunk(traced, 2) {
		name, entered := strings.CutSuffix(pair[0], " enters")
		if !entered || len(pair) < 2 || pair[1] != name+" leaves" {
			t.Fatalf("two were in the step at once: %q", traced)
		}
		replicas += name
	}
	return replicas
}

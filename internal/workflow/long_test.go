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

// A step that moves much data takes longer than a lease, and no other replica begins it meanwhile. One that never ends is ended.
func TestALongStepKeepsItsLease(t *testing.T) {
	each(t, func(t *testing.T, l lab) {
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
			return workflow.Kind{Name: name, Steps: steps(workflow.Step{Name: "copy", Long: long, Do: lasts(takes)}, step("look", func(context.Context, *workflow.Run) error { return nil }))}
		}
		kinds := []workflow.Kind{kind("long", time.Minute, slower*2500*time.Millisecond), kind("endless", slower*1500*time.Millisecond, time.Hour)}

		o := quick("a")
		o.MaxAttempts = 1
		e := l.start(t, o, kinds...)
		o.Replica = "b"
		l.start(t, o, kinds...)
		for name, want := range map[string]fleet.OperationState{"long": fleet.Succeeded, "endless": fleet.Failed} {
			before := len(tr.all())
			op := workflowtest.Await(t, l.journal, enqueue(t, e, workflow.New{Kind: name}), slower*20*time.Second, workflowtest.Final)
			if got := tr.all()[before:]; !slices.Equal(got, []string{"enter", "leave"}) || op.State != want {
				t.Errorf("%s is %s (%s), and went %q", name, op.State, op.Error, got)
			}
		}
	})
}

// The connections of a replica to the database fall silent while it is in a long step. If new ones do, too, the step ends before another replica begins it.
func TestALongStepEndsWithItsConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if who := silentCopy(t, 30*time.Second); who != "ab" {
			t.Errorf("the replicas %s were in the step, want first a, then b", who)
		}
	})
}

// If new ones work, the step goes on.
func TestALongStepOutlivesSilentConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if who := silentCopy(t, 0); who != "a" {
			t.Errorf("the replicas %s were in the step, want a alone", who)
		}
	})
}

// silentCopy has replica a begin a long step, silences its connections, those it makes for a while, too, and gives the names of the replicas that were
// in the step: each time one alone.
func silentCopy(t *testing.T, again time.Duration) (who string) {
	t.Helper()
	d := storetest.PostgresInBubble(t)
	through, silence := d.WithBlackhole(t)
	var tr trace
	kind := func(replica string) workflow.Kind {
		return workflow.Kind{Name: "copy", Steps: steps(workflow.Step{Name: "copy", Long: time.Hour, Do: func(ctx context.Context, _ *workflow.Run) error {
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

	a, b := onStore(through.Open(t)), onStore(d.Open(t))
	id := enqueue(t, a.start(t, workflow.Options{Replica: "a"}, kind("a")), workflow.New{Kind: "copy"})
	workflowtest.Await(t, b.journal, id, time.Minute, func(fleet.Operation) bool { return tr.count("a enters") == 1 })
	b.start(t, workflow.Options{Replica: "b"}, kind("b"))
	synctest.Wait() // or locks of a transaction that is under way would stay
	silence(again)
	time.Sleep(90 * time.Second) // it has ended by then, or soon
	op := workflowtest.Await(t, b.journal, id, 10*time.Minute, workflowtest.Final)
	if op.State != fleet.Succeeded {
		t.Errorf("it is %s: %s", op.State, op.Error)
	}
	did := tr.all()
	for pair := range slices.Chunk(did, 2) {
		name, entered := strings.CutSuffix(pair[0], " enters")
		if !entered || len(pair) < 2 || pair[1] != name+" leaves" {
			t.Fatalf("two were in the step at once: %q", did)
		}
		who += name
	}
	return who
}

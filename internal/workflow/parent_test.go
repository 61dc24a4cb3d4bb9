package workflow_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestChildrenAreStartedOnceAndWakeTheirParent(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		var tr trace
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "child", Steps: fixedSteps(
			newStep("do", func(ctx context.Context, run *workflow.Run) error {
				tr.add("child of %s", run.Operation().Actor)
				return nil
			}),
		)}, workflow.Kind{Name: "parent", Steps: fixedSteps(
			newStep("roll out", func(ctx context.Context, run *workflow.Run) error {
				for _, server := range []string{"s1", "s2"} {
					if _, err := run.StartChild(ctx, workflow.Request{Kind: "child", Key: server, ServerID: server}); err != nil {
						return err
					}
				}
				children, err := run.Children(ctx)
				if err != nil {
					return err
				}
				for _, c := range children {
					if !c.State.IsFinal() {
						return workflow.Wait("its children", time.Hour)
					}
				}
				tr.add("%d children", len(children))
				return nil
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "parent", ClusterID: "c1", Actor: "anna"})
		op := workflowtest.Await(t, l.journal, id, raceSlowdown*10*time.Second, workflowtest.IsFinal)
		if got := tr.all(); op.State != fleet.Succeeded || !slices.Equal(got, []string{"child of anna", "child of anna", "2 children"}) {
			t.Errorf("operation is %s, it did %q", op.State, got)
		}
	})
}

func TestAParentIsWokenWhenItsChildAsksOrIsAnswered(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "child", Steps: fixedSteps(
			newStep("wipe", func(_ context.Context, run *workflow.Run) error {
				if _, ok := run.Answer(); !ok {
					return workflow.Ask(fleet.Question{Text: "wipe it?", Answers: []string{"yes"}})
				}
				return workflow.Wait("the disk", time.Hour)
			}),
		)}, workflow.Kind{Name: "parent", Steps: fixedSteps(
			newStep("follow", func(ctx context.Context, run *workflow.Run) error {
				if _, err := run.StartChild(ctx, workflow.Request{Kind: "child", Key: "only"}); err != nil {
					return err
				}
				children, err := run.Children(ctx)
				if err != nil {
					return err
				}
				if children[0].State == fleet.Asking {
					return workflow.Wait("an answer", time.Hour)
				}
				return workflow.Wait("its child", time.Hour)
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "parent"})
		waits := func(what string) func(fleet.Operation) bool {
			return func(op fleet.Operation) bool { return op.State == fleet.Waiting && op.WaitingFor == what }
		}
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, waits("an answer"))
		children, err := l.journal.ChildOperations(t.Context(), id)
		if err != nil || len(children) != 1 {
			t.Fatalf("%d children, %v", len(children), err)
		}
		if err := e.Answer(t.Context(), children[0].ID, "yes", "anna"); err != nil {
			t.Fatal(err)
		}
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, waits("its child"))
	})
}

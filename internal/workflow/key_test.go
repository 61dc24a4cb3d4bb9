package workflow_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

type textKey = workflow.Key[string]

func TestKeyDistinguishesZeroFromMissing(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		const key textKey = "issuer"
		var tr trace
		get := func(run *workflow.Run) error {
			v, err := key.GetOr(run, "fallback")
			tr.add("%s", v)
			return err
		}
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "install", Steps: fixedSteps(
			newStep("one", func(ctx context.Context, run *workflow.Run) error {
				return errors.Join(get(run), key.Set(ctx, run, ""), get(run), key.Delete(ctx, run), get(run))
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "install", ServerID: "s1"})
		workflowtest.Await(t, l.journal, id, raceSlowdown*5*time.Second, workflowtest.InState(fleet.Succeeded))
		if got, want := tr.all(), []string{"fallback", "", "fallback"}; !slices.Equal(got, want) {
			t.Errorf("GetOr returned %q, want %q", got, want)
		}
	})
}

func TestEncodeKeepsTheLastEditOfEachKey(t *testing.T) {
	const a, b, c workflow.Key[[]string] = "a", "b", "c"
	got, err := workflow.Encode(a.Cleared(), a.To([]string{"x"}), b.To([]string{"x"}), b.Cleared(), c.To(nil))
	want := map[string][]byte{"a": []byte(`["x"]`), "b": nil, "c": []byte("null")}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Encode = %q, %v; want %q", got, err, want)
	}
}

func TestEncodeRejectsTheEnginesKeys(t *testing.T) {
	if _, err := workflow.Encode(textKey(workflow.StepStateKey).Cleared()); err == nil {
		t.Error("Encode accepted an edit of the step state")
	}
}

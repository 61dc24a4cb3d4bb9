package workflow_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestANewWaitReasonResetsTheInterval(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, began := newMemoryLab(t), time.Now()
		calls := map[string][]time.Time{}
		e := l.start(t, workflow.Options{}, workflow.Kind{Name: "boot", Steps: fixedSteps(
			newStep("wait", func(context.Context, *workflow.Run) error {
				what := "its place"
				if time.Since(began) > 30*time.Minute {
					what = "Talos"
				}
				if calls[what] = append(calls[what], time.Now()); len(calls["Talos"]) == 3 {
					return nil
				}
				return workflow.Wait(what, 5*time.Second)
			}),
		)})
		id := enqueue(t, e, workflow.Request{Kind: "boot"})
		workflowtest.Await(t, l.journal, id, time.Hour, workflowtest.InState(fleet.Succeeded))
		gap := func(what string, i int) time.Duration {
			return calls[what][i].Sub(calls[what][i-1]).Round(time.Second)
		}
		if first, last, other := gap("its place", 1), gap("its place", len(calls["its place"])-1), gap("Talos", 1); first != 5*time.Second || last < 20*time.Second || other != 5*time.Second {
			t.Errorf("it is looked at after %s, at last after %s, and at something else after %s", first, last, other)
		}
	})
}

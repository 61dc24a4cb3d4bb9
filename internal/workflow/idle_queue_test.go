package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// Operations run even if they arrive while the queue is stopped, stopping or starting.
func TestAnIdleQueueMissesNothing(t *testing.T) {
	forEachJournal(t, func(t *testing.T, l lab) {
		tr := &trace{}
		e := l.start(t, workflow.Options{IdleTimeout: 50 * time.Millisecond, ScanInterval: 20 * time.Millisecond, PollInterval: 20 * time.Millisecond}, workflow.Kind{
			Name: "short", Steps: fixedSteps(newStep("one", func(context.Context, *workflow.Run) error { tr.add("ran"); return nil })),
		})
		for i := range 12 {
			time.Sleep(time.Duration(i) * 15 * time.Millisecond)
			workflowtest.Await(t, l.journal, enqueue(t, e, workflow.Request{Kind: "short"}), 10*time.Second, workflowtest.IsFinal)
		}
		if n := tr.count("ran"); n != 12 {
			t.Errorf("12 operations ran %d times", n)
		}
	})
}

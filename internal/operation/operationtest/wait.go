package operationtest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// WaitUntil waits until done returns true for the operation. It reads the operation only after writes, because polling through a
// simulated hour would cost more than the rest of a test.
func (l *Lab) WaitUntil(t testing.TB, id string, timeout time.Duration, done func(fleet.Operation) bool) fleet.Operation {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	changes := l.Store.Changes(ctx)
	for deadline := time.Now().Add(timeout); ; waitForWrite(changes, id) {
		op, err := l.Store.Operation(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if done(op) {
			return op
		}
		if time.Now().After(deadline) {
			l.LogOperation(t, op)
			t.Fatalf("after %s, operation %s is %s at step %q, waiting for %s", timeout, op.Kind, op.State, op.Step, op.WaitingFor)
		}
	}
}

// waitForWrite returns shortly after the next write of an operation, or after a second.
func waitForWrite(changes <-chan store.Change, id string) {
	for timeout := time.After(time.Second); ; {
		select {
		case c, open := <-changes:
			if !open {
				changes = nil // the store is closed
			} else if c.ID == id || c.ID == "" {
				time.Sleep(5 * time.Millisecond) // one read then covers all writes of this moment
				for len(changes) > 0 {
					<-changes
				}
				return
			}
		case <-timeout:
			return
		}
	}
}

// Wait waits until an operation has ended or asks a question.
func (l *Lab) Wait(t testing.TB, id string, timeout time.Duration) fleet.Operation {
	t.Helper()
	return l.WaitUntil(t, id, timeout, func(op fleet.Operation) bool { return op.State.IsFinal() || op.State == fleet.Asking })
}

// WaitForReason waits until an operation waits for a reason that contains text.
func (l *Lab) WaitForReason(t *testing.T, id, text string) {
	t.Helper()
	l.WaitUntil(t, id, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, text) })
}

// LogOperation logs the steps and the log of an operation.
func (l *Lab) LogOperation(t testing.TB, op fleet.Operation) {
	t.Helper()
	lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
	if err != nil {
		t.Error(err)
	}
	for _, s := range op.Steps {
		t.Logf("%-28s %-10s %d %s", s.Name, s.State, s.Attempts, s.Error)
	}
	for _, line := range lines {
		t.Logf("%s %s: %s", line.At.Format("15:04:05.000"), line.Step, line.Text)
	}
	t.Logf("error: %s; hint: %s", op.Error, op.Hint)
}

// WaitSuccess waits for an operation, and ends the test unless it succeeds.
func (l *Lab) WaitSuccess(t *testing.T, id string) fleet.Operation {
	t.Helper()
	op := l.Wait(t, id, 60*time.Second)
	if op.State != fleet.Succeeded {
		l.LogOperation(t, op)
		t.Fatalf("operation %s is %s at %q, asks %q", op.Kind, op.State, op.Step, op.Question.Text)
	}
	return op
}

// WaitSuccessAfterCrashes is like WaitSuccess for an operation of CrashActor, which stalls for one lease after each crash.
func (l *Lab) WaitSuccessAfterCrashes(t *testing.T, id string) fleet.Operation {
	t.Helper()
	l.Wait(t, id, 15*time.Minute)
	return l.WaitSuccess(t, id)
}

func (l *Lab) OperationState(t *testing.T, id string) fleet.OperationState {
	t.Helper()
	op, err := l.Store.Operation(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return op.State
}

// Eventually calls f until it returns nil, for 30 seconds at most.
func Eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
}

// WantLog checks that the log of an operation contains each text.
func (l *Lab) WantLog(t *testing.T, op fleet.Operation, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !l.LogContains(t, op.ID, want) {
			l.LogOperation(t, op)
			t.Errorf("nobody says %q", want)
		}
	}
}

// LogContains reports whether a line in the log of an operation contains text.
func (l *Lab) LogContains(t *testing.T, id, text string) bool {
	t.Helper()
	lines, err := l.Store.OperationLog(t.Context(), id, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(lines, func(line fleet.LogLine) bool { return strings.Contains(line.Text, text) })
}

// WantError checks that err contains text, and that its hint contains hint.
func WantError(t *testing.T, what string, err error, text, hint string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(fleet.HintOf(err), hint) {
		t.Errorf("%s: %v; %s", what, err, fleet.HintOf(err))
	}
}

// WantRestarts checks the kinds of restart that an operation has recorded.
func (l *Lab) WantRestarts(t *testing.T, op fleet.Operation, want ...string) {
	t.Helper()
	all, err := l.Ops.Restarts(t.Context(), op.ID, nil)
	var kinds []string
	for _, r := range all {
		kinds = append(kinds, r.Kind)
	}
	if err != nil || !slices.Equal(kinds, want) {
		l.LogOperation(t, op)
		t.Errorf("it was restarted by %+v, %v", all, err)
	}
}

// WantFailure waits for an operation to fail, and checks that its error contains text and its hint contains hint.
func (l *Lab) WantFailure(t *testing.T, id, text, hint string) {
	t.Helper()
	op := l.WaitUntil(t, id, time.Hour, workflowtest.IsFinal)
	if op.State != fleet.Failed || !strings.Contains(op.Error, text) || !strings.Contains(op.Hint, hint) {
		l.LogOperation(t, op)
		t.Errorf("it %s: %s; %s", op.State, op.Error, op.Hint)
	}
}

// WantOutcome waits for an operation to succeed, and checks its outcome.
func (l *Lab) WantOutcome(t *testing.T, id, want string) {
	t.Helper()
	if op := l.WaitSuccess(t, id); op.Outcome != want {
		l.LogOperation(t, op)
		t.Errorf("the outcome is %q, want %q", op.Outcome, want)
	}
}

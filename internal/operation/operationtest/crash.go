package operationtest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// CrashActor is an actor whose operations make the manager crash, given CrashAfterSteps or CrashEverywhere.
const CrashActor = "unlucky"

// CrashAfterSteps returns an AfterStep hook that crashes once after each step of each kind of operation by CrashActor.
func CrashAfterSteps() func(op fleet.Operation, step string) error {
	var died sync.Map
	return func(op fleet.Operation, step string) error {
		if op.Actor != CrashActor || op.State != fleet.Running {
			return nil
		}
		if _, again := died.LoadOrStore(op.Kind+step, true); again {
			return nil
		}
		return errors.New("killed")
	}
}

// CrashEverywhere returns engine options that crash as CrashAfterSteps does, and also before each of a step's first three writes.
func CrashEverywhere() workflow.Options {
	var mu sync.Mutex
	writes := map[string]int{}
	return workflow.Options{Lease: 6 * time.Second, AfterStep: CrashAfterSteps(), BeforeWrite: func(op fleet.Operation, step string) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Actor != CrashActor || op.State != fleet.Running {
			return nil
		}
		writes[op.Kind+step]++ // the write is repeated after the crash
		if n := writes[op.Kind+step]; n > 5 || n%2 == 0 {
			return nil
		}
		return errors.New("killed")
	}}
}

// KillEverywhere crashes the manager at every point of an operation on a small cluster, or only in the given steps. The
// operation must succeed, the records must match the nodes, and no node may stay cordoned. before and check may be nil.
func KillEverywhere(t *testing.T, v verb.Verb, name, options string, before func(*SmallLab), steps []string, check func(*testing.T, *SmallLab)) {
	t.Helper()
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		a := NewSmallWithoutFaults(t)
		if before != nil {
			before(a)
		}
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     a.Store, NewEngine: a.NewEngine, Timeout: 10 * time.Minute,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := a.Ops.Start(ctx, "test", v.Kind, name, []byte(options))
				if err != nil {
					t.Fatalf("%v; %s", err, fleet.HintOf(err))
				}
				return op.ID, nil
			},
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					a.LogOperation(t, op)
					t.Fatalf("it is %s", op.State)
				}
				a.CheckRecords(t)
				if check != nil {
					check(t, a)
				}
				a.CheckEnd(t)
			},
		}
	}, steps)
}

// CancelAfterStep starts an engine that cancels the first operation on a server at the end of a step.
func (l *Lab) CancelAfterStep(t *testing.T, step string) {
	t.Helper()
	var stopped atomic.Bool
	l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
		if op.ServerID != "" && at == step && !stopped.Swap(true) {
			return l.Ops.Cancel(context.WithoutCancel(t.Context()), "test", op.ID)
		}
		return nil
	}})
}

// StartEngineWithHook starts an engine that calls do once, when an operation of this verb has finished the step.
func (l *Lab) StartEngineWithHook(t *testing.T, v verb.Verb, step string, do func(op fleet.Operation)) {
	t.Helper()
	var done atomic.Bool
	l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, at string) error {
		if op.Kind == v.Kind && at == step && op.WaitingFor == "" && !done.Swap(true) {
			do(op)
		}
		return nil
	}})
}

// crashCounter makes the manager crash when WritesLeft has counted down to zero.
type crashCounter struct {
	WritesLeft atomic.Int64
	Dead       atomic.Bool
}

func (l *crashCounter) countWrite(fleet.Operation, string) error {
	if l.Dead.Load() || l.WritesLeft.Add(-1) == 0 {
		l.Dead.Store(true)
		return errors.New("killed")
	}
	return nil
}

// StartManager starts the engine, or restarts it after a crash.
func (a *SmallLab) StartManager(t testing.TB) {
	t.Helper()
	if a.engine != nil {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = a.engine.Stop(ctx)
	}
	a.Crash = &crashCounter{}
	a.engine = a.StartEngine(t, workflow.Options{Replica: "it", PollInterval: time.Second, Backoff: 50 * time.Millisecond, MaxBackoff: time.Second, AfterStep: a.Crash.countWrite, BeforeWrite: a.Crash.countWrite})
}

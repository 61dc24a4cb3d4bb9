package operationtest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// CrashActor is the actor whose operations make the manager crash, if the engine uses CrashAfterSteps or CrashingEngineOptions.
const CrashActor = "unlucky"

// CrashAfterSteps returns an AfterStep hook that crashes once after each step of each kind of operation by CrashActor.
func CrashAfterSteps() func(op fleet.Operation, step string) error {
	var crashed sync.Map
	return func(op fleet.Operation, step string) error {
		if op.Actor != CrashActor || op.State != fleet.Running {
			return nil
		}
		if _, seen := crashed.LoadOrStore(op.Kind+step, true); seen {
			return nil
		}
		return errors.New("killed")
	}
}

// CrashingEngineOptions returns engine options that crash as CrashAfterSteps does, and also before each of a step's first three writes.
func CrashingEngineOptions() workflow.Options {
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

// RunWithCrashes runs an operation on a small cluster and crashes the manager at every point of it, or only in the given steps.
// The operation must succeed, the records must match the nodes, and no node may stay cordoned. setup and check may be nil.
func RunWithCrashes(t *testing.T, v verb.Verb, ref, options string, setup func(*SmallLab), steps []string, check func(*testing.T, *SmallLab)) {
	t.Helper()
	workflowtest.KillInSteps(t, func(t *testing.T) workflowtest.Scenario {
		l := NewSmallWithoutFaults(t)
		if setup != nil {
			setup(l)
		}
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store, NewEngine: l.NewEngine, Timeout: 10 * time.Minute,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.Ops.Start(ctx, "test", v.Kind, ref, []byte(options))
				if err != nil {
					t.Fatalf("%v; %s", err, fleet.HintOf(err))
				}
				return op.ID, nil
			},
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("it is %s", op.State)
				}
				l.CheckRecords(t)
				if check != nil {
					check(t, l)
				}
				l.CheckFinalState(t)
			},
		}
	}, steps)
}

// StartEngineCancellingAfter starts an engine that cancels the first server operation to finish the step.
func (l *Lab) StartEngineCancellingAfter(t *testing.T, step string) {
	t.Helper()
	var stopped atomic.Bool
	l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, finished string) error {
		if op.ServerID != "" && finished == step && !stopped.Swap(true) {
			return l.Ops.Cancel(context.WithoutCancel(t.Context()), "test", op.ID)
		}
		return nil
	}})
}

// StartEngineWithHook starts an engine that calls do once, when an operation of this verb has finished the step.
func (l *Lab) StartEngineWithHook(t *testing.T, v verb.Verb, step string, do func(op fleet.Operation)) {
	t.Helper()
	var done atomic.Bool
	l.StartEngine(t, workflow.Options{AfterStep: func(op fleet.Operation, finished string) error {
		if op.Kind == v.Kind && finished == step && op.WaitingFor == "" && !done.Swap(true) {
			do(op)
		}
		return nil
	}})
}

// crashCounter makes the manager crash when WritesLeft has counted down to zero.
type crashCounter struct {
	WritesLeft atomic.Int64
	Crashed    atomic.Bool
}

func (c *crashCounter) countWrite(fleet.Operation, string) error {
	if c.Crashed.Load() || c.WritesLeft.Add(-1) == 0 {
		c.Crashed.Store(true)
		return errors.New("killed")
	}
	return nil
}

// StartManager starts the engine, or restarts it after a crash.
func (l *SmallLab) StartManager(t testing.TB) {
	t.Helper()
	if l.engine != nil {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = l.engine.Stop(ctx)
	}
	l.Crash = &crashCounter{}
	l.engine = l.StartEngine(t, workflow.Options{Replica: "it", PollInterval: time.Second, Backoff: 50 * time.Millisecond, MaxBackoff: time.Second, AfterStep: l.Crash.countWrite, BeforeWrite: l.Crash.countWrite})
}

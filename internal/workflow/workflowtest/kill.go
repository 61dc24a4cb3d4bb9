package workflowtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Scenario is one operation, with its children, in an isolated world.
type Scenario struct {
	// Journal survives the simulated crashes.
	Journal workflow.Journal
	// NewEngine builds an engine on the journal, at the first start and after each crash. It must pass o to workflow.NewEngine,
	// and may shorten its durations.
	NewEngine func(o workflow.Options) (*workflow.Engine, error)
	// Begin starts the operation and returns its id. It is called once.
	Begin func(ctx context.Context, e *workflow.Engine) (id string, err error)
	// Answer answers the operation's questions. If nil, the operation must not ask.
	Answer func(question string) string
	// Intervene, if not nil, is called periodically to act as a user, both before and after a crash.
	Intervene func(ctx context.Context, e *workflow.Engine, op fleet.Operation)
	// Check verifies the finished operation and the world. Steps may have run twice.
	Check func(t *testing.T, op fleet.Operation)
	// Timeout limits a run, including its crashes. The default is 30 s.
	Timeout time.Duration
	// KillsPerRun is the number of crashes in one run, spread far apart. The default is 1. Raise it when the world is expensive to set up.
	KillsPerRun int
}

// KillEverywhere runs a scenario once undisturbed, then once for each point at which the program can crash: after every step
// call and before every write, distinguished by step and outcome. Each run gets its own scenario, and the runs are parallel.
//
// At the kill point the engine stops writing for all its operations, and a new engine starts on the same journal. The operation
// must reach the same final state and pass Check. With KillsPerRun, one run covers several points.
func KillEverywhere(t *testing.T, setup func(t *testing.T) Scenario) {
	t.Helper()
	KillInSteps(t, setup, nil)
}

// KillInSteps is like KillEverywhere but kills only in the given steps, for when another scenario covers the rest. An empty list
// means all steps.
func KillInSteps(t *testing.T, setup func(t *testing.T) Scenario, steps []string) {
	t.Helper()
	var points []killPoint
	var want fleet.OperationState
	killsPerRun := 1
	ok := t.Run("undisturbed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			k, s := newKiller(nil), setup(t)
			want = runScenario(t, s, k).State
			points, killsPerRun = k.reachedPoints(), max(1, s.KillsPerRun)
		})
	})
	if !ok {
		return
	}

	if len(points) == 0 {
		t.Fatal("the operation has no point at which it can be killed")
	}
	for _, step := range steps {
		if !slices.ContainsFunc(points, func(p killPoint) bool { return p.isInStep(step) }) {
			t.Errorf("the operation has no point in step %q", step)
		}
	}
	if len(steps) > 0 {
		points = slices.DeleteFunc(points, func(p killPoint) bool { return !slices.ContainsFunc(steps, p.isInStep) })
	}

	runs := (len(points) + killsPerRun - 1) / killsPerRun
	for i := range runs {
		var targets []killPoint
		for n := i; n < len(points); n += runs {
			targets = append(targets, points[n])
		}
		name := targets[0].String()
		if len(targets) > 1 {
			name += fmt.Sprintf(", and %d more", len(targets)-1)
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				k := newKiller(targets)
				op := runScenario(t, setup(t), k)
				if op.State != want {
					t.Errorf("the operation is %s (%s), undisturbed it was %s", op.State, op.Error, want)
				}
				if t.Failed() {
					t.Logf("it was killed %s", k.hits)
				}
				for _, p := range targets {
					if p.isAlwaysReached() && !slices.Contains(k.hits, p) {
						t.Errorf("it was never killed %s: the run did not come to this point", p)
					}
				}
			})
		})
	}
}

// runScenario runs a scenario to its end, starting a new engine after each kill.
func runScenario(t *testing.T, s Scenario, k *killer) fleet.Operation {
	t.Helper()
	if s.Timeout == 0 {
		s.Timeout = 30 * time.Second
	}
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), s.Timeout)
	defer cancel()
	options, died := k.engineOptions()
	e := startEngine(ctx, t, s, options)
	id, err := s.Begin(ctx, e)
	if err != nil {
		t.Fatal(err)
	}

	finished := make(chan struct{})
	background.Go(func() {
		defer close(finished)
		pollOperation(ctx, s.Journal, id, s.Timeout, 100*time.Millisecond, IsFinal)
	})
	for alive := true; alive; {
		engine, killed := e, died
		background.Go(func() { actAsUser(ctx, s, engine, id, killed) })
		select {
		case <-died:
			abortEngine(e)
			options, died = k.engineOptions()
			e = startEngine(ctx, t, s, options)
		case <-finished:
			alive = false
		}
	}
	defer stopEngine(t, e)

	op := Await(t, s.Journal, id, s.Timeout, IsFinal)
	s.Check(t, op)
	return op
}

func startEngine(ctx context.Context, t *testing.T, s Scenario, o workflow.Options) *workflow.Engine {
	t.Helper()
	e, err := s.NewEngine(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return e
}

func stopEngine(t *testing.T, e *workflow.Engine) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := e.Stop(ctx); err != nil {
		t.Errorf("stop the engine: %v", err)
	}
}

// abortEngine ends the goroutines of a killed engine, which can no longer write.
func abortEngine(e *workflow.Engine) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = e.Stop(ctx)
}

// actAsUser calls the scenario's Intervene and Answer until the operation ends or the engine is killed.
func actAsUser(ctx context.Context, s Scenario, e *workflow.Engine, id string, died <-chan struct{}) {
	if s.Answer == nil && s.Intervene == nil {
		return
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	for {
		op, err := s.Journal.Operation(ctx, id)
		if err == nil && op.State.IsFinal() {
			return
		}
		if err == nil && s.Intervene != nil {
			s.Intervene(ctx, e, op)
		}
		if err == nil && op.State == fleet.Asking && s.Answer != nil {
			_ = e.Answer(ctx, id, s.Answer(op.Question.Text), "test") // retried at the next tick
		}
		select {
		case <-tick.C:
		case <-died:
			return
		case <-ctx.Done():
			return
		}
	}
}

// killPoint is a point in an operation's run at which the program can crash.
type killPoint struct {
	where string
	nth   int
}

// String returns the name of the point's subtest.
func (p killPoint) String() string {
	if p.nth > 1 {
		return fmt.Sprintf("%s, time %d", p.where, p.nth)
	}
	return p.where
}

func (p killPoint) isInStep(step string) bool {
	return strings.Contains(p.where, "after "+step+",") || strings.Contains(p.where, "in "+step+",")
}

// isAlwaysReached reports whether every run reaches the point. The number of checks and log writes depends on timing.
func (p killPoint) isAlwaysReached() bool {
	return p.nth == 1 && strings.Contains(p.where, "after") && strings.HasSuffix(p.where, string(fleet.Succeeded))
}

// killer kills an engine at the given points.
type killer struct {
	targets []killPoint

	mu    sync.Mutex
	hits  []killPoint
	order []string
	seen  map[string]int // across restarts
}

func newKiller(targets []killPoint) *killer { return &killer{targets: targets, seen: map[string]int{}} }

// engineOptions returns the options for an engine that resumes at once, without waiting for leases. died is closed when that
// engine is killed; it writes nothing after that.
func (k *killer) engineOptions() (o workflow.Options, died <-chan struct{}) {
	killed := make(chan struct{})
	return workflow.Options{
		Replica: "killed", SingleReplica: true, ScanInterval: 50 * time.Millisecond, PollInterval: 50 * time.Millisecond,
		Backoff: 50 * time.Millisecond, MaxBackoff: time.Second,
		AfterStep: func(op fleet.Operation, step string) error {
			return k.killIfTarget(killed, fmt.Sprintf("%s: after %s, %s", op.Kind, step, stepState(op, step)))
		},
		BeforeWrite: func(op fleet.Operation, step string) error {
			return k.killIfTarget(killed, fmt.Sprintf("%s: before a write in %s, %s", op.Kind, step, op.State))
		},
	}, killed
}

func stepState(op fleet.Operation, step string) fleet.OperationState {
	i := slices.IndexFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == step })
	if i < 0 {
		return op.State
	}
	return op.Steps[i].State
}

// reachedPoints returns the points that the run passed, in order. Each appears once, except writes within a step, which appear
// up to three times.
func (k *killer) reachedPoints() []killPoint {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []killPoint
	for _, where := range k.order {
		limit := 1
		if strings.Contains(where, "before a write") {
			limit = 3
		}
		for nth := 1; nth <= min(k.seen[where], limit); nth++ {
			out = append(out, killPoint{where: where, nth: nth})
		}
	}
	return out
}

var errKilled = errors.New("killed")

func (k *killer) killIfTarget(killed chan struct{}, where string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	select {
	case <-killed:
		return errKilled
	default:
	}
	k.seen[where]++
	if k.seen[where] == 1 {
		k.order = append(k.order, where)
	}
	here := killPoint{where: where, nth: k.seen[where]}
	if !slices.Contains(k.targets, here) {
		return nil
	}
	k.hits = append(k.hits, here)
	close(killed)
	return errKilled
}

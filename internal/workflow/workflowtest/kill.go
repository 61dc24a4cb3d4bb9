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

// Scenario is one operation (and what it starts) in a world of its own.
type Scenario struct {
	// Journal outlives the program.
	Journal workflow.Journal
	// Engine builds an engine on the journal, as the program does when it starts, and when it starts again. It passes
	// o on to workflow.NewEngine; it may shorten times.
	Engine func(o workflow.Options) (*workflow.Engine, error)
	// Begin starts the operation and gives its id. It is called once.
	Begin func(ctx context.Context, e *workflow.Engine) (id string, err error)
	// Answer answers the operation's questions; nil: it must not ask.
	Answer func(question string) string
	// Person is what somebody does who looks at the operation every now and then, in both lives of the program; may be nil.
	Person func(ctx context.Context, e *workflow.Engine, op fleet.Operation)
	// Check looks at what became of the operation and of the world. Steps may have run twice.
	Check func(t *testing.T, op fleet.Operation)
	// Within is how long a run may take, killing included; 30 s by default.
	Within time.Duration
	// Deaths is how often the program dies in one run, in places that are far from each other; once by default. Where a world costs a lot, several
	// deaths share one.
	Deaths int
}

// KillEverywhere runs a scenario once undisturbed, and then once for every point at which the program can die: after
// every step's call and before every write, each counted by step and outcome. Every run gets a scenario of its own, and they run side by side. The
// program dies there (nothing is written any more by any of its operations), a new one starts on the same journal,
// and the operation must come to the same end and pass the same Check. With Deaths, it dies at several points of one run.
func KillEverywhere(t *testing.T, setup func(t *testing.T) Scenario) {
	t.Helper()
	KillIn(t, setup, nil)
}

// KillIn is KillEverywhere for the points of some steps: the others are another scenario's too. No steps are all.
func KillIn(t *testing.T, setup func(t *testing.T) Scenario, steps []string) {
	t.Helper()
	var points []point
	var want fleet.OperationState
	deaths := 1
	ok := t.Run("undisturbed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			k, s := newKiller(nil), setup(t)
			want = run(t, s, k).State
			points, deaths = k.points(), max(1, s.Deaths)
		})
	})
	if !ok {
		return
	}

	if len(points) == 0 {
		t.Fatal("the operation has no point at which it can be killed")
	}
	for _, step := range steps {
		if !slices.ContainsFunc(points, func(p point) bool { return p.in(step) }) {
			t.Errorf("the operation has no point in step %q", step)
		}
	}
	if len(steps) > 0 {
		points = slices.DeleteFunc(points, func(p point) bool { return !slices.ContainsFunc(steps, p.in) })
	}

	runs := (len(points) + deaths - 1) / deaths
	for i := range runs {
		var at []point
		for n := i; n < len(points); n += runs {
			at = append(at, points[n])
		}
		name := at[0].String()
		if len(at) > 1 {
			name += fmt.Sprintf(", and %d more", len(at)-1)
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				k := newKiller(at)
				op := run(t, setup(t), k)
				if op.State != want {
					t.Errorf("the operation is %s (%s), undisturbed it was %s", op.State, op.Error, want)
				}
				if t.Failed() {
					t.Logf("it was killed %s", k.struck)
				}
				for _, p := range at {
					if p.certain() && !slices.Contains(k.struck, p) {
						t.Errorf("it was never killed %s: the run did not come to this point", p)
					}
				}
			})
		})
	}
}

// run runs a scenario to its end; when the killer strikes, a second program goes on.
func run(t *testing.T, s Scenario, k *killer) fleet.Operation {
	t.Helper()
	if s.Within == 0 {
		s.Within = 30 * time.Second
	}
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), s.Within)
	defer cancel()
	options, died := k.options()
	e := start(ctx, t, s, options)
	id, err := s.Begin(ctx, e)
	if err != nil {
		t.Fatal(err)
	}

	over := make(chan struct{})
	background.Go(func() {
		defer close(over)
		await(ctx, s.Journal, id, s.Within, 100*time.Millisecond, Final)
	})
	for alive := true; alive; {
		life, until := e, died
		background.Go(func() { attend(ctx, s, life, id, until) })
		select {
		case <-died:
			kill(e)
			options, died = k.options()
			e = start(ctx, t, s, options)
		case <-over:
			alive = false
		}
	}
	defer stop(t, e)

	op := Await(t, s.Journal, id, s.Within, Final)
	s.Check(t, op)
	return op
}

func start(ctx context.Context, t *testing.T, s Scenario, o workflow.Options) *workflow.Engine {
	t.Helper()
	e, err := s.Engine(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return e
}

func stop(t *testing.T, e *workflow.Engine) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := e.Stop(ctx); err != nil {
		t.Errorf("stop the engine: %v", err)
	}
}

// kill ends a dead engine's goroutines; it can write nothing more.
func kill(e *workflow.Engine) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = e.Stop(ctx)
}

// attend does what people do, until the operation is over or the program died.
func attend(ctx context.Context, s Scenario, e *workflow.Engine, id string, died <-chan struct{}) {
	if s.Answer == nil && s.Person == nil {
		return
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()

	for {
		op, err := s.Journal.Operation(ctx, id)
		if err == nil && op.State.IsFinal() {
			return
		}
		if err == nil && s.Person != nil {
			s.Person(ctx, e, op)
		}
		if err == nil && op.State == fleet.Asking && s.Answer != nil {
			_ = e.Answer(ctx, id, s.Answer(op.Question.Text), "test") // asked again at the next tick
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

// point is a place in an operation's run at which the program can die.
type point struct {
	where string
	nth   int
}

// String is the name of the point's test.
func (p point) String() string {
	if p.nth > 1 {
		return fmt.Sprintf("%s, time %d", p.where, p.nth)
	}
	return p.where
}

// in says whether the point is in a step.
func (p point) in(step string) bool {
	return strings.Contains(p.where, "after "+step+",") || strings.Contains(p.where, "in "+step+",")
}

// certain: every run comes there. How often a step looks, or a log is written, is a matter of time.
func (p point) certain() bool {
	return p.nth == 1 && strings.Contains(p.where, "after") && strings.HasSuffix(p.where, string(fleet.Succeeded))
}

// killer ends an engine at some points.
type killer struct {
	at []point

	mu     sync.Mutex
	struck []point
	order  []string
	seen   map[string]int // in all lives
}

func newKiller(at []point) *killer { return &killer{at: at, seen: map[string]int{}} }

// options are those of a program that goes on where its earlier life stopped, without waiting for leases. died is closed when it is killed: it writes
// nothing more then, whatever of it still runs.
func (k *killer) options() (o workflow.Options, died <-chan struct{}) {
	end := make(chan struct{})
	return workflow.Options{
		Replica: "killed", SingleReplica: true, ScanInterval: 50 * time.Millisecond, PollInterval: 50 * time.Millisecond,
		Backoff: 50 * time.Millisecond, MaxBackoff: time.Second,
		AfterStep: func(op fleet.Operation, step string) error {
			return k.reach(end, fmt.Sprintf("%s: after %s, %s", op.Kind, step, outcome(op, step)))
		},
		BeforeWrite: func(op fleet.Operation, step string) error {
			return k.reach(end, fmt.Sprintf("%s: before a write in %s, %s", op.Kind, step, op.State))
		},
	}, end
}

func outcome(op fleet.Operation, step string) fleet.OperationState {
	i := slices.IndexFunc(op.Steps, func(s fleet.OperationStep) bool { return s.Name == step })
	if i < 0 {
		return op.State
	}
	return op.Steps[i].State
}

// points lists what the run came by, in order: every point once, and writes within one step up to three times.
func (k *killer) points() []point {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []point
	for _, where := range k.order {
		most := 1
		if strings.Contains(where, "before a write") {
			most = 3
		}
		for nth := 1; nth <= min(k.seen[where], most); nth++ {
			out = append(out, point{where: where, nth: nth})
		}
	}
	return out
}

var errKilled = errors.New("killed")

func (k *killer) reach(end chan struct{}, where string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	select {
	case <-end:
		return errKilled
	default:
	}
	k.seen[where]++
	if k.seen[where] == 1 {
		k.order = append(k.order, where)
	}
	here := point{where: where, nth: k.seen[where]}
	if !slices.Contains(k.at, here) {
		return nil
	}
	k.struck = append(k.struck, here)
	close(end)
	return errKilled
}

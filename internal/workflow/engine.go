package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/riverqueue/river/riverdriver"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Kind defines a type of operation.
type Kind struct {
	Name string // e.g. "server.install"
	// Steps returns the steps in order. It is called at the start of every slice. It may read the run's input and values, but
	// must have no side effects. Step names are stored: never rename or reuse one.
	Steps func(run *Run) ([]Step, error)
	// OnCancel and OnFail release the resources that steps hold, before the operation becomes cancelled or failed. Like steps,
	// they must be idempotent, because they run again after a crash. They may return Wait. Other errors are retried a few times,
	// then logged and ignored. Both may be nil.
	OnCancel func(ctx context.Context, run *Run) error
	OnFail   func(ctx context.Context, run *Run) error
	// NeedsNoCleanup reports whether OnCancel has nothing to release at op's current step, so that a cancel can finish at once.
	// It must return false for a step that only a newer release knows. nil means never.
	NeedsNoCleanup func(op fleet.Operation) bool
	// SkippableSteps holds, by name, the steps that a person may skip. List only steps that protect nothing and that no later
	// step depends on.
	SkippableSteps map[string]SkipRule
}

// Step is one named step of an operation. Do must check the current state before it acts, because it runs again after a crash.
// Its context ends before the lease does.
type Step struct {
	Name string
	Do   StepFunc
	// Timeout replaces the engine's StepTimeout for a step that moves a lot of data. It is capped at MaxStepTimeout. The lease
	// is renewed while the step runs.
	Timeout time.Duration
}

// StepFunc does the work of a step or of a clean-up.
type StepFunc = func(ctx context.Context, run *Run) error

// Options configures an Engine. Zero values select the defaults.
type Options struct {
	Replica       string        // unique name of this claim holder; default: host name and a random suffix
	Workers       int           // concurrent slices; default 128
	Lease         time.Duration // duration of a claim; default 17 s
	SliceBudget   time.Duration // a slice starts no new step after this; default 4 s
	StepTimeout   time.Duration // per call of a step; default 11 s; SliceBudget + StepTimeout < Lease
	ScanInterval  time.Duration // between queries for due operations; default 2 s
	PollInterval  time.Duration // River's polling for jobs it was not notified of; default 200 ms
	IdleTimeout   time.Duration // River stops after this idle time, in which it deletes completed jobs; default 2 min
	MaxAttempts   int           // consecutive attempts of a step before the operation fails; default 8
	Backoff       time.Duration // first retry delay, doubled up to MaxBackoff; default 1 s
	MaxBackoff    time.Duration // default 60 s
	PollOnly      bool          // River cannot use notifications, because the database is behind a pooler
	SingleReplica bool          // leases under this Replica name belong to a dead process and are released at start (SQLite)
	Log           *slog.Logger
	Now           func() time.Time
	OnEnd         func(op fleet.Operation) // called for each operation that ends on this replica, with its steps
	OnAsk         func(op fleet.Operation) // called for each operation that begins to ask on this replica

	// StepScale, if above 1, multiplies the timeouts of all steps and clean-ups, for calls that may take longer than
	// usual. The lease is then renewed while they run, so a takeover after a crash takes no longer.
	StepScale float64

	// MinTimeout is the lower limit of the timeouts of waits. A simulator's fast clock shortens them, but not the CPU time
	// and the network calls that they also cover.
	MinTimeout time.Duration

	// WaitInterval returns when a waiting step runs again, given the interval that it requested and for how long its reason has
	// been the same. By default the interval grows slowly. Tests let it grow faster, since most of their work is polling.
	WaitInterval func(requested, unchanged time.Duration) time.Duration

	// AfterStep and BeforeWrite let tests simulate a crash. They receive the operation as it is about to be written: after a
	// step returns, and before every write of a slice. An error kills the slice at once. It writes nothing more and keeps its
	// lease.
	AfterStep   func(op fleet.Operation, step string) error
	BeforeWrite func(op fleet.Operation, step string) error
}

func (o Options) withDefaults() Options {
	if o.Replica == "" && o.SingleReplica {
		o.Replica = "single"
	}
	if o.Replica == "" {
		host, _ := os.Hostname()
		o.Replica = host + "-" + fleet.NewID()
	}

	o.Workers = cmp.Or(o.Workers, 128)
	o.Lease = cmp.Or(o.Lease, 17*time.Second)
	o.SliceBudget = cmp.Or(o.SliceBudget, min(4*time.Second, o.Lease/4))
	o.StepTimeout = cmp.Or(o.StepTimeout, min(12*time.Second, o.Lease*2/3))
	o.ScanInterval = cmp.Or(o.ScanInterval, 2*time.Second)
	o.PollInterval = cmp.Or(o.PollInterval, 200*time.Millisecond)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, 2*time.Minute)
	o.MaxAttempts = cmp.Or(o.MaxAttempts, 8)
	o.Backoff = cmp.Or(o.Backoff, time.Second)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, 60*time.Second)

	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// Engine runs operations. Create one with NewEngine.
type Engine struct {
	journal Journal
	kinds   map[string]Kind
	opts    Options
	policy  retryPolicy
	queue   *idleQueue
	slots   chan struct{} // semaphore that limits concurrent slices

	stopping chan struct{} // closed by Stop; no new step or slice starts after that
	stopOnce sync.Once
	scanWG   sync.WaitGroup

	mu   sync.Mutex
	held map[string]*heldOperation // operations that a job on this replica is handling
}

// NewEngine returns an engine that uses River's driver. The driver's database, usually the journal's, must have River's tables.
func NewEngine[TTx any](driver riverdriver.Driver[TTx], journal Journal, kinds []Kind, o Options) (*Engine, error) {
	o = o.withDefaults()
	if o.SliceBudget+o.StepTimeout >= o.Lease {
		return nil, fmt.Errorf("workflow: a slice of %s and a step of %s do not fit into a lease of %s",
			o.SliceBudget, o.StepTimeout, o.Lease)
	}

	e := &Engine{
		journal:  journal,
		kinds:    map[string]Kind{},
		opts:     o,
		policy:   retryPolicy{maxAttempts: o.MaxAttempts, backoff: o.Backoff, maxBackoff: o.MaxBackoff, minTimeout: o.MinTimeout, interval: o.WaitInterval},
		slots:    make(chan struct{}, o.Workers),
		stopping: make(chan struct{}),
		held:     map[string]*heldOperation{},
	}
	for _, k := range kinds {
		if _, ok := e.kinds[k.Name]; ok || k.Name == "" || k.Steps == nil {
			return nil, fmt.Errorf("workflow: kind %q has no name, has no steps or is a duplicate", k.Name)
		}
		e.kinds[k.Name] = k
	}

	q, err := newQueue(driver, e.runJob, o)
	if err != nil {
		return nil, err
	}
	e.queue = newIdleQueue(q, o.IdleTimeout)
	return e, nil
}

// Start starts running operations, beginning with any left over from a previous process. ctx applies only to startup; call Stop to stop.
func (e *Engine) Start(ctx context.Context) error {
	if e.opts.SingleReplica {
		if err := e.journal.ReleaseLeases(ctx, e.opts.Replica); err != nil {
			return fmt.Errorf("release the leases of a previous run: %w", err)
		}
	}
	if err := e.queue.open(ctx); err != nil {
		return err
	}
	e.scanWG.Go(e.scanLoop)
	return nil
}

// Stop waits for the running steps to return and starts no others. If ctx ends first, it cancels their contexts. Unfinished work
// resumes at the next start, or immediately on another replica.
func (e *Engine) Stop(ctx context.Context) error {
	e.stopOnce.Do(func() { close(e.stopping) })
	e.scanWG.Wait()
	err := e.queue.shutdown(ctx)
	if err == nil {
		return nil
	}
	e.interruptAll(errStopping)
	graceCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := e.queue.shutdown(graceCtx); err != nil {
		return errors.Join(err, e.queue.kill(graceCtx))
	}
	return nil
}

// Concurrency returns the maximum number of slices that run at once. Waiting operations do not count.
func (e *Engine) Concurrency() int { return e.opts.Workers }

// MinTimeout returns Options.MinTimeout.
func (e *Engine) MinTimeout() time.Duration { return e.opts.MinTimeout }

func (e *Engine) isStopping() bool {
	select {
	case <-e.stopping:
		return true
	default:
		return false
	}
}

// now returns the time at database precision, so that a stored time never reads back later than it was.
func (e *Engine) now() time.Time { return e.opts.Now().UTC().Truncate(time.Millisecond) }

// scanLoop makes sure that every due operation has a job. River may have lost one, or the process that inserted or ran it may
// have been killed.
func (e *Engine) scanLoop() {
	tick := time.NewTicker(e.opts.ScanInterval)
	defer tick.Stop()
	for {
		e.scan()
		select {
		case <-tick.C:
		case <-e.stopping:
			return
		}
	}
}

func (e *Engine) scan() {
	defer panics.Recover(e.opts.Log, "schedule operations")
	e.enqueueDueJobs()
	e.stopQueueIfIdle()
}

// stopQueueIfIdle stops River while there is no work. enqueueDueJobs restarts it when an operation becomes due.
func (e *Engine) stopQueueIfIdle() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	e.mu.Lock()
	busy := len(e.held) > 0
	e.mu.Unlock()
	if err := e.queue.stopIfIdle(ctx, busy); err != nil {
		e.opts.Log.Warn("cannot suspend the idle job queue", "error", err)
	}
}

func (e *Engine) enqueueDueJobs() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	ids, err := e.journal.DueOperations(ctx, e.now(), 1000)
	if err != nil {
		e.opts.Log.Warn("cannot list due operations", "error", err)
		return
	}
	ids = e.filterUnheld(ids)
	if len(ids) == 0 {
		return
	}
	// A job of a killed process stays "running" in River for minutes and must not block a new one. Jobs are therefore unique
	// only per lease period and per inserting process.
	if err := e.queue.insert(ctx, ids, e.now().UnixMilli()/e.opts.Lease.Milliseconds()); err != nil {
		e.opts.Log.Warn("cannot insert jobs for due operations", "error", err)
	}
}

package reconcile

import (
	"context"
	"sync/atomic"
)

// task is a check that runs in one goroutine at a time, so that an older result never overwrites a newer one.
type task[T any] struct {
	started atomic.Int64 // the number of runs that have begun

	lock      chan struct{} // guards the fields below
	result    T             // of the last successful run
	resultRun int64         // the number of that run
}

// runTask waits until the named task is free, and runs it. A request instead shares the result of a run that began while it waited,
// so any number of requests cost at most two runs.
func runTask[T any](ctx context.Context, r *Reconciler, name string, why trigger, run func() (T, error)) (result T, err error) {
	value, _ := r.tasks.LoadOrStore(name, &task[T]{lock: make(chan struct{}, 1)})
	t := value.(*task[T])
	startedBefore := t.started.Load()
	select {
	case t.lock <- struct{}{}:
		defer func() { <-t.lock }()
	case <-ctx.Done():
		return result, ctx.Err()
	}
	if why == onRequest && t.resultRun > startedBefore {
		return t.result, nil
	}

	number := t.started.Add(1)
	if result, err = run(); err == nil {
		t.result, t.resultRun = result, number
	}
	return result, err
}

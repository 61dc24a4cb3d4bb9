package robot

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// callQueue limits concurrent calls, and serves the caller with the earliest deadline first. When many steps start together,
// each then completes all its calls in turn. In arrival order, all of them would time out before their last call.
type callQueue struct {
	mu            sync.Mutex
	freeSlots     int
	waiting       []*waiter
	lastContended time.Time // when a call was last waiting
}

// waiter is a queued call.
type waiter struct {
	weight   int
	deadline time.Time
	admitted chan struct{} // closed when it may run
}

// acquire waits until the call may run or ctx ends.
func (q *callQueue) acquire(ctx context.Context, weight int, deadline time.Time) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w := q.enqueue(weight, deadline)
	select {
	case <-w.admitted:
		return nil
	case <-ctx.Done():
		q.abandon(w)
		return context.Cause(ctx)
	}
}

// enqueue inserts a call in order of deadline.
func (q *callQueue) enqueue(weight int, deadline time.Time) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := &waiter{weight: weight, deadline: deadline, admitted: make(chan struct{})}
	i := slices.IndexFunc(q.waiting, func(o *waiter) bool { return o.deadline.After(deadline) })
	if i < 0 {
		i = len(q.waiting)
	}
	q.waiting = slices.Insert(q.waiting, i, w)
	if q.admitWaiting(); len(q.waiting) > 0 {
		q.lastContended = time.Now()
	}
	return w
}

// abandon removes a call from the queue, or releases its slots if it has just been admitted.
func (q *callQueue) abandon(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastContended = time.Now()
	if i := slices.Index(q.waiting, w); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.freeSlots += w.weight
	}
	q.admitWaiting()
}

func (q *callQueue) release(weight int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		q.lastContended = time.Now()
	}
	q.freeSlots += weight
	q.admitWaiting()
}

// isIdle reports whether no call has waited in the queue within the duration of a step, so that no call can have used up another's time.
func (q *callQueue) isIdle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) == 0 && time.Since(q.lastContended) > 20*time.Second
}

// admitWaiting admits calls from the front of the queue while slots are free. The caller holds the lock.
func (q *callQueue) admitWaiting() {
	for len(q.waiting) > 0 && q.waiting[0].weight <= q.freeSlots {
		q.freeSlots -= q.waiting[0].weight
		close(q.waiting[0].admitted)
		q.waiting = q.waiting[1:]
	}
}

const maxQueueDelay = time.Minute

// estimateDrainTime returns roughly when the calls that are waiting now will have run. Two resets at a time take 4 s.
func (q *callQueue) estimateDrainTime(perCall time.Duration) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Now().Add(min(time.Duration(1+len(q.waiting))*perCall, maxQueueDelay))
}

var errTooLate = errors.New("no time left for a response")

// withQueueDeadline returns a context that ends with errTooLate once less than latency remains until ctx's deadline. It also
// returns ctx's own deadline, which orders the queue.
func withQueueDeadline(ctx context.Context, latency time.Duration) (queueCtx context.Context, callerDeadline time.Time, cancel context.CancelFunc) {
	callerDeadline, limited := ctx.Deadline()
	if !limited {
		return ctx, time.Now().Add(callTimeout), func() {}
	}
	queueCtx, cancel = context.WithDeadlineCause(ctx, callerDeadline.Add(-latency), errTooLate)
	return queueCtx, callerDeadline, cancel
}

// queueFullError is returned instead of making a call whose response would arrive after the caller's deadline. The outcome of
// such a write would be unknown.
type queueFullError struct {
	call  request
	until time.Time
}

func (e *queueFullError) Error() string { return e.call.String() + " is queued" }

// Unwrap makes fleet.KindOf see an Exhausted error: the call was not made.
func (e *queueFullError) Unwrap() error {
	return fleet.Errorf(fleet.Exhausted, "the Robot request is queued").
		WithHint("wait: it resumes automatically at %s", e.until.Format(time.TimeOnly))
}

// RetryAt returns when the queue should have drained.
func (e *queueFullError) RetryAt() time.Time { return e.until }

// WaitsFor describes the wait for display.
func (e *queueFullError) WaitsFor() string { return "earlier calls to Robot" }

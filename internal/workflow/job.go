package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// maxJobSleep is the longest wait that a job sleeps through. For longer waits the job returns to River, and any replica may continue.
	maxJobSleep = 10 * time.Second
	// maxJobDuration is when a job returns its operation to River regardless.
	maxJobDuration = time.Minute
)

var (
	errStopping = errors.New("the manager is stopping")
	errKilled   = errors.New("killed by a test")
)

// heldOperation is an operation that a job on this replica is handling, either in a slice or sleeping between two.
type heldOperation struct {
	checkNow    chan struct{} // buffered signal to check at once
	cancel      context.CancelCauseFunc
	stop        context.CancelCauseFunc // same as cancel, but set only after the claim
	wakePending bool                    // Wake arrived during a slice; check again as soon as it waits
}

// acquireHold makes the caller responsible for an operation. If another job on this replica already is, it signals that job and
// returns nil.
func (e *Engine) acquireHold(id string) *heldOperation {
	e.mu.Lock()
	defer e.mu.Unlock()
	if h := e.held[id]; h != nil {
		h.requestCheck()
		return nil
	}
	h := &heldOperation{checkNow: make(chan struct{}, 1)}
	e.held[id] = h
	return h
}

// tryReleaseHold releases the hold and returns true, unless a check was requested in the meantime.
func (e *Engine) tryReleaseHold(id string, h *heldOperation) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case <-h.checkNow:
		return false
	default:
	}
	delete(e.held, id)
	return true
}

func (h *heldOperation) requestCheck() {
	select {
	case h.checkNow <- struct{}{}:
	default:
	}
}

// runJob runs slice after slice while the operation's waits are short, so that fifty waits of 200 ms cost one River job. It
// returns whether and when River should run the job again.
func (e *Engine) runJob(ctx context.Context, id string) (snooze time.Duration, again bool) {
	h := e.acquireHold(id)
	if h == nil {
		return 0, false
	}
	began := time.Now()
	var next time.Time // when the operation is next due, if known
	for {
		check := e.runSliceInSlot(ctx, id, h)
		switch {
		case !check.notDue:
			next = check.at
		case next.IsZero():
			next = e.imminentDueTime(ctx, id)
		}
		if next.IsZero() || check.notDue && !next.After(e.opts.Now()) {
			if e.tryReleaseHold(id, h) {
				return 0, false
			}
			continue
		}
		pause := next.Sub(e.opts.Now())
		if e.isStopping() || ctx.Err() != nil || pause > maxJobSleep || time.Since(began) > maxJobDuration {
			if e.tryReleaseHold(id, h) || e.isStopping() || ctx.Err() != nil {
				e.releaseHold(id, h)
				return pause, true
			}
			continue
		}
		e.sleep(ctx, h, pause)
	}
}

// imminentDueTime returns when a waiting operation becomes due, if that is soon; a job may run slightly early. Otherwise it
// returns the zero time, and the job that scheduled the wait or scanLoop takes over.
func (e *Engine) imminentDueTime(ctx context.Context, id string) time.Time {
	op, err := e.journal.Operation(ctx, id)
	if err != nil || op.State != fleet.Waiting || op.WaitUntil.Sub(e.now()) > maxJobSleep {
		return time.Time{}
	}
	return op.WaitUntil
}

// releaseHold releases the hold even if a check is pending. Its job returns to River.
func (e *Engine) releaseHold(id string, h *heldOperation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.held[id] == h {
		delete(e.held, id)
	}
}

func (e *Engine) sleep(ctx context.Context, h *heldOperation, d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-h.checkNow:
	case <-e.stopping:
	case <-ctx.Done():
	}
}

// nextCheck tells a job when to run the next slice.
type nextCheck struct {
	at     time.Time // zero if no check is needed
	notDue bool      // the claim failed, so nothing ran
}

// runSliceInSlot waits for a free slot and runs one slice.
func (e *Engine) runSliceInSlot(ctx context.Context, id string, h *heldOperation) nextCheck {
	select {
	case e.slots <- struct{}{}:
	case <-e.stopping:
		return nextCheck{at: e.now()}
	case <-ctx.Done():
		return nextCheck{at: e.now()}
	}
	defer func() { <-e.slots }()

	if e.isStopping() {
		return nextCheck{at: e.now()}
	}
	sliceCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	e.mu.Lock()
	h.cancel = cancel
	e.mu.Unlock()
	check := e.runSlice(sliceCtx, cancel, id, h)
	e.mu.Lock()
	h.cancel, h.stop = nil, nil
	wake := h.wakePending
	h.wakePending = false
	e.mu.Unlock()

	if wake && check.at.After(e.now()) && e.makeDue(ctx, id) == nil {
		check.at = e.now()
	}
	return check
}

// filterUnheld removes the operations that a job on this replica is already handling.
func (e *Engine) filterUnheld(ids []string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return lists.Filter(ids, func(id string) bool { return e.held[id] == nil })
}

// scheduleCheck triggers an immediate check, by signalling the operation's job on this replica or inserting a new one. scanLoop
// replaces a lost job.
func (e *Engine) scheduleCheck(ctx context.Context, id string) {
	e.mu.Lock()
	h := e.held[id]
	if h != nil {
		h.requestCheck()
	}
	e.mu.Unlock()
	if h != nil {
		return
	}
	if err := e.queue.insert(ctx, []string{id}, 0); err != nil {
		e.opts.Log.Warn("cannot insert a job", "operation", id, "error", err)
	}
}

// sliceCanceller returns the function that stops the operation's current slice on this replica, or nil. That function does not
// affect a later slice, which the caller's own request may start.
func (e *Engine) sliceCanceller(id string) context.CancelCauseFunc {
	e.mu.Lock()
	defer e.mu.Unlock()
	if h := e.held[id]; h != nil {
		return h.stop
	}
	return nil
}

func (e *Engine) interruptAll(cause error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, h := range e.held {
		if h.cancel != nil {
			h.cancel(cause)
		}
	}
}

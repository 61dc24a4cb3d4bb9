package workflow

import (
	"context"
	"fmt"
	"time"
)

// idleQueue is a queue that stops itself while there is no work. River's timers would otherwise use most of an idle manager's CPU time.
type idleQueue struct {
	queue
	idleTimeout time.Duration

	// base is the context of all jobs. That of a request that wakes the queue would give them its user and permissions.
	base context.Context

	lock        chan struct{} // cancellable mutex for starting, stopping and the fields below
	running     bool
	stopPending bool // a stop began but timed out
	enabled     bool // between open and shutdown
	lastUsed    time.Time
}

func newIdleQueue(q queue, idleTimeout time.Duration) *idleQueue {
	return &idleQueue{queue: q, idleTimeout: idleTimeout, lock: make(chan struct{}, 1)}
}

// open enables and starts the queue.
func (q *idleQueue) open(ctx context.Context) error {
	if err := q.withLock(ctx, func() error { q.enabled, q.base = true, context.WithoutCancel(ctx); return nil }); err != nil {
		return err
	}
	return q.ensureRunning(ctx)
}

// insert adds jobs and starts the queue if it is idle. Jobs inserted before open or after shutdown are left to other replicas or
// the next process.
func (q *idleQueue) insert(ctx context.Context, ids []string, round int64) error {
	if err := q.ensureRunning(ctx); err != nil {
		return err
	}
	return q.queue.insert(ctx, ids, round)
}

func (q *idleQueue) ensureRunning(ctx context.Context) error {
	return q.withLock(ctx, func() error {
		q.lastUsed = time.Now()
		if !q.enabled {
			return nil
		}
		if q.stopPending {
			if err := q.stopLocked(ctx); err != nil {
				return err
			}
		}
		if q.running {
			return nil
		}
		if err := q.start(q.base); err != nil {
			return fmt.Errorf("start river: %w", err)
		}
		q.running = true
		return nil
	})
}

// stopIfIdle stops the queue if it has been unused for idleTimeout. busy marks it as in use now.
func (q *idleQueue) stopIfIdle(ctx context.Context, busy bool) error {
	return q.withLock(ctx, func() error {
		if busy {
			q.lastUsed = time.Now()
		}
		if time.Since(q.lastUsed) < q.idleTimeout {
			return nil
		}
		return q.stopLocked(ctx)
	})
}

// shutdown stops the queue permanently. Running jobs may finish until ctx ends.
func (q *idleQueue) shutdown(ctx context.Context) error {
	return q.withLock(ctx, func() error {
		q.enabled = false
		return q.stopLocked(ctx)
	})
}

func (q *idleQueue) stopLocked(ctx context.Context) error {
	if !q.running {
		return nil
	}
	q.stopPending = true
	if err := q.stop(ctx); err != nil {
		return fmt.Errorf("stop river: %w", err)
	}
	q.running, q.stopPending = false, false
	return nil
}

func (q *idleQueue) withLock(ctx context.Context, do func() error) error {
	select {
	case q.lock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-q.lock }()
	return do()
}

package workflow

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// flushInterval is how long log lines and progress are buffered, and how soon an idle slice notices that it was fenced.
	flushInterval = 400 * time.Millisecond
	// writeRetryDelay is the delay before a failed write is retried.
	writeRetryDelay = 250 * time.Millisecond
)

// write stores the staged changes and c, fenced by the claim's revision. After ErrFenced it cancels the slice's context, and
// nothing more is written.
func (r *Run) write(ctx context.Context, c Change) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.mu.Lock()
	if r.killed {
		r.mu.Unlock()
		return errKilled
	}

	staged := r.staged
	r.staged = Change{}
	merged := staged.merge(c)
	op := r.op
	r.mu.Unlock()
	merged.ApplyTo(&op)

	if r.killedByHook(r.engine.opts.BeforeWrite, op) {
		return errKilled
	}
	ctx, cancel := context.WithTimeout(ctx, r.engine.journalTimeout())
	defer cancel()
	err := r.engine.journal.WriteOperation(ctx, r.op.ID, r.revision, merged)
	if errors.Is(err, ErrFenced) {
		r.stop(ErrFenced)
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.staged = staged.merge(r.staged)
		return err
	}

	c.ApplyTo(&r.op)
	r.cacheValues(c.Values)
	return nil
}

// cacheValues updates the local copy of stored values. The caller must hold r.mu.
func (r *Run) cacheValues(values map[string][]byte) {
	for k, v := range values {
		if v == nil {
			delete(r.values, k)
		} else {
			r.values[k] = v
		}
		if k == StepStateKey {
			r.stepState = stepState{}
			if v != nil {
				_ = json.Unmarshal(v, &r.stepState) // our own JSON
			}
		}
	}
}

// persist writes a change even if the slice's context has ended, and retries while the claim holds. Losing the write would
// repeat the step.
func (r *Run) persist(ctx context.Context, c Change) error {
	if err := context.Cause(ctx); errors.Is(err, ErrFenced) || errors.Is(err, errKilled) {
		return err
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), r.deadline.Add(r.engine.leaseMargin()))
	defer cancel()
	for {
		err := r.write(ctx, c)
		if err == nil || errors.Is(err, ErrFenced) || errors.Is(err, errKilled) {
			return err
		}
		r.engine.opts.Log.Warn("cannot write to the journal", "operation", r.op.ID, "error", err)
		if !wait.Sleep(ctx, writeRetryDelay) {
			return err
		}
	}
}

// checkClaim returns ErrFenced and stops the slice if the claim is lost.
func (r *Run) checkClaim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.engine.journalTimeout())
	defer cancel()
	err := r.engine.journal.CheckRevision(ctx, r.op.ID, r.revision)
	if errors.Is(err, ErrFenced) {
		r.stop(ErrFenced)
	}
	return err
}

// startFlusher periodically writes buffered log lines and progress, and detects a lost claim. Call the returned function to stop it.
func (r *Run) startFlusher(ctx context.Context) (stop func()) {
	finished := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(flushInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				r.flushOrCheckClaim(ctx)
			case <-finished:
				return
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		close(finished)
		wg.Wait()
	}
}

func (r *Run) flushOrCheckClaim(ctx context.Context) {
	r.mu.Lock()
	idle := r.staged.isEmpty()
	r.mu.Unlock()
	var err error
	if idle {
		err = r.checkClaim(ctx)
	} else {
		err = r.write(ctx, Change{})
	}
	if err != nil && ctx.Err() == nil {
		r.engine.opts.Log.Warn("cannot reach the journal", "operation", r.op.ID, "error", err)
	}
}

// killedByHook calls a test hook and kills the slice if it returns an error.
func (r *Run) killedByHook(hook func(fleet.Operation, string) error, op fleet.Operation) bool {
	if hook == nil || hook(op, r.op.Step) == nil {
		return false
	}
	r.mu.Lock()
	r.killed = true
	r.mu.Unlock()
	r.stop(errKilled)
	return true
}

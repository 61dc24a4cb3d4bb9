package workflow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// MaxStepTimeout is the upper limit of Step.Timeout.
const MaxStepTimeout = 30 * time.Minute

var errLeaseLost = errors.New("the operation's lease could not be renewed in time")

// callWithRenewal runs a long step and renews the lease while it works. As for any step, its context ends before the lease does.
func (r *Run) callWithRenewal(ctx context.Context, name string, timeout time.Duration, do StepFunc) error {
	limit := min(timeout, MaxStepTimeout)
	timed, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stepCtx, stop := context.WithCancelCause(timed)
	defer stop(nil)

	finished := make(chan struct{})
	var renewing sync.WaitGroup
	renewing.Go(func() { r.renewLease(stepCtx, stop, finished) })
	err := r.recoverPanic(name, func() error { return do(stepCtx, r) })
	close(finished)
	renewing.Wait()

	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case errors.Is(context.Cause(stepCtx), errLeaseLost):
		return errLeaseLost
	case timed.Err() != nil:
		return fmt.Errorf("timed out after %s: %w", fleet.FormatDuration(limit), err)
	}
	return err
}

// renewLease extends the lease periodically. If a renewal is not stored in time, it stops the step, even if the write is still blocked.
func (r *Run) renewLease(ctx context.Context, stop context.CancelCauseFunc, finished chan struct{}) {
	lost := time.AfterFunc(time.Until(r.deadline), func() { stop(errLeaseLost) })
	defer lost.Stop()
	tick := time.NewTicker(r.engine.opts.Lease / 6)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-finished:
			return
		case <-ctx.Done():
			return
		}

		began, until := time.Now(), r.engine.now().Add(r.engine.opts.Lease)
		if r.write(ctx, Change{Lease: &until}) == nil {
			r.deadline = began.Add(r.engine.opts.Lease - r.engine.leaseMargin())
			lost.Reset(time.Until(r.deadline))
		}
	}
}

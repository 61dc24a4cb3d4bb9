package workflow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// LongestStep is how long one call of a step may take that says so.
const LongestStep = 30 * time.Minute

var errLeaseLost = errors.New("the database did not take in time that this goes on")

// callLong runs a step that moves much data, and renews the lease while it works. Its context ends before the lease does, as that of any
// step.
func (r *Run) callLong(ctx context.Context, s Step) error {
	limit := min(s.Long, LongestStep)
	timed, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stepCtx, stop := context.WithCancelCause(timed)
	defer stop(nil)

	over := make(chan struct{})
	var renewing sync.WaitGroup
	renewing.Go(func() { r.renew(stepCtx, stop, over) })
	err := r.protect(s.Name, func() error { return r.doing(s)(stepCtx, r) })
	close(over)
	renewing.Wait()

	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case errors.Is(context.Cause(stepCtx), errLeaseLost):
		return errLeaseLost
	case timed.Err() != nil:
		return fmt.Errorf("not done within %s: %w", fleet.FormatDuration(limit), err)
	}
	return err
}

// renew has the claim hold for another lease, again and again. When that was not written in time the step is stopped, whatever the writes wait for.
func (r *Run) renew(ctx context.Context, stop context.CancelCauseFunc, over chan struct{}) {
	lost := time.AfterFunc(time.Until(r.deadline), func() { stop(errLeaseLost) })
	defer lost.Stop()
	tick := time.NewTicker(r.e.o.Lease / 6)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-over:
			return
		case <-ctx.Done():
			return
		}

		began, until := time.Now(), r.e.now().Add(r.e.o.Lease)
		if r.write(ctx, Change{Lease: &until}) == nil {
			r.deadline = began.Add(r.e.o.Lease - r.e.margin())
			lost.Reset(time.Until(r.deadline))
		}
	}
}

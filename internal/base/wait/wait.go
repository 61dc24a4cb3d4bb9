// Package wait sleeps, polls and repeats work until a context ends. It is for background loops and for short waits inside one
// call; an operation that waits for a server returns workflow.Wait instead.
package wait

import (
	"context"
	"fmt"
	"time"
)

// Until calls check at once and then every interval, until it returns true or an error, or ctx ends. The error for an ended
// context includes what.
func Until(ctx context.Context, what string, interval time.Duration, check func(context.Context) (bool, error)) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		ok, err := check(ctx)
		if ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", what, context.Cause(ctx))
		}
	}
}

// Sleep pauses for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls f immediately and then once per interval, until ctx ends.
func Every(ctx context.Context, interval time.Duration, f func()) {
	tick := time.Tick(interval)
	for {
		f()
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// Package wait polls until a condition is true, and always names what it waits for. It is for short waits inside one call; an
// operation that waits for a machine returns workflow.Wait instead.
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

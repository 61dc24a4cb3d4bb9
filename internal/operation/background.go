package operation

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// BackgroundCalls tracks calls that take longer than a step may. They continue while their operation waits but end with the
// program, so callers must be able to repeat them or keep a record.
type BackgroundCalls struct {
	log *slog.Logger

	mu    sync.Mutex
	byKey map[string]*backgroundCall
}

type backgroundCall struct {
	done   bool
	result string
	err    error
}

// backgroundCallTimeout is how long it may take to build, fetch or install an image.
const backgroundCallTimeout = 20 * time.Minute

// StartOrPoll starts the call for key unless it is running. When the call is done, it returns the result once.
func (c *BackgroundCalls) StartOrPoll(ctx context.Context, key string, do func(context.Context) (string, error)) (result string, done bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch call := c.byKey[key]; {
	case call != nil && call.done:
		delete(c.byKey, key)
		return call.result, true, call.err
	case call != nil:
		return "", false, nil
	case c.byKey == nil:
		c.byKey = map[string]*backgroundCall{}
	}

	call := &backgroundCall{}
	c.byKey[key] = call
	c.Go(ctx, func(ctx context.Context) {
		var result string
		err := panics.Catch(c.log, "operation", func() (err error) {
			result, err = do(ctx)
			return err
		})
		c.mu.Lock()
		defer c.mu.Unlock()
		call.result, call.err, call.done = result, err, true
	})
	return "", false, nil
}

// AttemptKey identifies the current attempt of a step. A call from before a retry may still be running, and its result belongs
// to the earlier request.
func AttemptKey(run *workflow.Run) string {
	return fmt.Sprintf("%s %d", run.ID(), run.StepStarted().UnixMilli())
}

// Go runs do in a goroutine that outlives the calling step.
func (c *BackgroundCalls) Go(ctx context.Context, do func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), backgroundCallTimeout)
	go func() {
		defer cancel()
		defer panics.Recover(c.log, "operation")
		do(ctx)
	}()
}

// Package panics keeps a bug in one goroutine from ending the manager, which also serves the console, alerts and disk
// encryption keys. Recovered panics are reported to a logger, where a Monitor sees them.
package panics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
)

const (
	minBackoff = time.Second
	maxBackoff = 5 * time.Minute
)

// ErrRecovered is the error of a call that panicked. It omits the panic's value, which may hold a secret.
var ErrRecovered = errors.New("internal error: see the manager's log for details")

// component names the part of the manager that panicked. A Monitor recognizes reports by this type.
type component string

// recovered is a panic's value with the stack of the goroutine that raised it.
type recovered struct {
	value any
	stack []byte
}

func (r *recovered) Error() string { return fmt.Sprintf("%v\n\n%s", r.value, r.stack) }

func withStack(value any) *recovered {
	if r, ok := value.(*recovered); ok {
		return r
	}
	return &recovered{value, debug.Stack()}
}

// Report logs a result of recover. Call it from the deferred function. The alert shows name.
func Report(log *slog.Logger, name string, value any) {
	r := withStack(value)
	log.Error("recovered a panic", "component", component(name), "panic", fmt.Sprint(r.value), "stack", string(r.stack))
}

// Recover stops and reports a panic. It must be deferred directly.
func Recover(log *slog.Logger, name string) {
	if value := recover(); value != nil {
		Report(log, name, value)
	}
}

// Catch returns the error of f. If f panics, Catch reports that and returns ErrRecovered.
func Catch(log *slog.Logger, name string, f func() error) (err error) {
	defer Recover(log, name)
	err = ErrRecovered
	return f()
}

// Supervise runs loop until it returns or ctx ends. After a panic, it restarts loop with exponential backoff.
func Supervise(ctx context.Context, log *slog.Logger, name string, loop func(context.Context)) {
	run := func() error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the subscriptions of a run that panicked
		loop(ctx)
		return nil
	}
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		started := time.Now()
		if Catch(log, name, run) == nil {
			return
		}
		if time.Since(started) > maxBackoff {
			backoff = minBackoff
		}

		if !wait.Sleep(ctx, backoff) {
			return
		}
	}
}

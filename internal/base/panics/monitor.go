package panics

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
)

// Monitor receives the panics that are reported to its logger. In a test binary it ends the process at the first one,
// because recovery would hide the bug.
type Monitor struct {
	Log *slog.Logger
	// Components receives the name of each component that panicked. Names are dropped while its buffer is full.
	Components chan string
	// Expected lets a test of the recovery itself continue.
	Expected bool
}

// NewMonitor returns a monitor whose logger writes to log.
func NewMonitor(log *slog.Logger) *Monitor {
	m := &Monitor{Components: make(chan string, 1024)}
	m.Log = slog.New(handler{log.Handler(), m})
	return m
}

func (m *Monitor) observe(name component, report slog.Record) {
	if testing.Testing() && !m.Expected {
		for a := range report.Attrs {
			fmt.Fprintln(os.Stderr, a)
		}
		os.Exit(2) // another panic could be recovered, too
	}
	select {
	case m.Components <- string(name):
	default:
	}
}

type handler struct {
	next    slog.Handler
	monitor *Monitor
}

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.next.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		for a := range r.Attrs {
			if name, ok := a.Value.Any().(component); ok {
				h.monitor.observe(name, r)
			}
		}
	}
	return h.next.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.monitor}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.next.WithGroup(name), h.monitor}
}

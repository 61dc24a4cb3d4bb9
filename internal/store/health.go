package store

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// writeHealth tracks the outcome of recent writes.
type writeHealth struct {
	mu          sync.Mutex
	lastSuccess time.Time
	lastFailure time.Time // the disk was full, or the database did not answer
	err         error     // nil while writes succeed

	probeMu sync.Mutex // serializes CheckWritable
}

const (
	writeSuccessTTL = 30 * time.Second // how long a successful write counts as proof
	writeFailureTTL = 5 * time.Second  // some writes still succeed on a nearly full disk
)

// CheckWritable returns an error if the database rejects writes. It relies on the last write, and makes a test write only if
// that is too old. Unauthenticated callers may therefore call it as often as they like.
func (s *Store) CheckWritable(ctx context.Context) error {
	s.health.probeMu.Lock()
	defer s.health.probeMu.Unlock()
	if err, fresh := s.health.lastResult(s.now()); fresh {
		return err
	}
	err := s.write(ctx, "write to the database", func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			INSERT INTO settings (name, value) VALUES ('written', $1) ON CONFLICT (name) DO UPDATE SET value = excluded.value`, s.now().UTC().Format(time.RFC3339))
		return err
	})
	if err != nil {
		return err
	}
	err, _ = s.health.lastResult(s.now())
	return err
}

// lastResult returns the outcome of the last write, and whether it is recent enough to trust.
func (h *writeHealth) lastResult(now time.Time) (err error, fresh bool) { //nolint:revive // both are the answer
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != nil {
		return h.err, now.Sub(h.lastFailure).Abs() < writeFailureTTL
	}
	return nil, now.Sub(h.lastSuccess).Abs() < writeSuccessTTL
}

// state returns when a write last failed, and whether none has succeeded since.
func (h *writeHealth) state() (lastFailure time.Time, failing bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lastFailure, h.err != nil
}

// recordWriteResult updates the write health. It logs when the database starts to reject writes, and when it recovers.
func (s *Store) recordWriteResult(err error) {
	h, now := &s.health, s.now()
	unavailable := fleet.KindOf(err) == fleet.Unavailable
	if err != nil && (!unavailable || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return
	}
	h.mu.Lock()
	before := h.err
	switch {
	case unavailable:
		h.err, h.lastFailure = err, now
	case h.err == nil || now.Sub(h.lastFailure).Abs() >= writeFailureTTL:
		h.err, h.lastSuccess = nil, now
	}
	after := h.err
	h.mu.Unlock()
	switch {
	case before == nil && after != nil:
		s.log.Error("the database rejects writes", "error", after, "hint", fleet.HintOf(after))
	case before != nil && after == nil:
		s.log.Info("the database accepts writes again")
	}
	if (before == nil) != (after == nil) {
		s.hub.send([]Change{{}}) // open pages show whether their state is stale
	}
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	unreachableAfter = 8 * time.Second // without a response; longer than revalidateTimeout, which a slow host may miss
	breakerCooldown  = time.Minute     // until an unreachable host is tried again
)

// errUnreachable is returned for a host that has stopped responding. Nodes get it at once and fall back to the registry itself.
var errUnreachable = errors.New("it was recently unreachable and is retried within a minute")

// IsUnreachable reports whether err comes from a host that is currently skipped, so that a retry is pointless.
func IsUnreachable(err error) bool { return errors.Is(err, errUnreachable) }

// circuitBreaker fails fast for hosts that do not respond: registries, and the hosts they redirect to for tokens and layers.
// After breakerCooldown it lets one request through.
type circuitBreaker struct {
	http.RoundTripper
	now func() time.Time

	mu    sync.Mutex
	hosts map[string]*hostState // by scheme and address
}

type hostState struct {
	lastResponse time.Time
	failingSince time.Time // start of the first unanswered request since lastResponse
	retryAt      time.Time // zero while the host responds
}

const maxHosts = 1000

// RoundTrip sends the request, unless its host is known to be unreachable.
func (b *circuitBreaker) RoundTrip(r *http.Request) (*http.Response, error) {
	begun := b.now()
	h := b.admit(r.URL.Scheme+"://"+r.URL.Host, begun)
	if h == nil {
		return nil, errUnreachable
	}
	resp, err := b.RoundTripper.RoundTrip(r)
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	switch {
	case err == nil:
		h.lastResponse, h.retryAt, h.failingSince = now, time.Time{}, time.Time{}
	case errors.Is(context.Cause(r.Context()), context.Canceled): // the client is gone
	case h.lastResponse.After(begun): // only this request is slow
	default:
		if h.failingSince.IsZero() {
			h.failingSince = begun
		}
		if now.Sub(h.failingSince) >= unreachableAfter { // revalidating a cached tag gives up earlier than this
			h.retryAt = now.Add(breakerCooldown)
			return nil, fmt.Errorf("%w: %w", err, errUnreachable)
		}
	}
	return resp, err
}

// admit returns the host's state if a request may be sent, or nil. After the cooldown it admits a single request.
func (b *circuitBreaker) admit(origin string, now time.Time) *hostState {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.hosts[origin]
	if h == nil {
		if b.hosts == nil || len(b.hosts) >= maxHosts {
			b.hosts = map[string]*hostState{}
		}
		h = &hostState{}
		b.hosts[origin] = h
	}
	if now.Before(h.retryAt) {
		return nil
	}
	if !h.retryAt.IsZero() {
		h.retryAt = now.Add(breakerCooldown)
	}
	return h
}

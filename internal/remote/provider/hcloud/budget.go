package hcloud

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// budgetGroup is the only group of calls. A project has 3,600 calls an hour, and one is restored each second.
const budgetGroup = "hcloud API"

func budgetLimit() provider.Limit {
	return provider.Limit{Calls: 3600, Window: time.Hour, Refill: true}
}

// rateLimitPause is the longest pause after a 429. RateLimit-Reset tells when all calls are restored, which may be an hour away,
// but a minute already restores sixty.
const rateLimitPause = time.Minute

// budgetTransport charges every HTTP call to the budget. It sits below hcloud-go, so that polling of actions counts too.
type budgetTransport struct {
	next   http.RoundTripper
	budget provider.Budget
	// correctedAt is when the budget last took Hetzner's count, in Unix nanoseconds. A 429 resets it.
	correctedAt atomic.Int64
}

// withBudget returns a copy of client that uses a budgetTransport.
func withBudget(client *http.Client, budget provider.Budget) *http.Client {
	c := &http.Client{Timeout: time.Minute}
	if client != nil {
		*c = *client
	}
	if budget == nil {
		budget = &provider.MemoryBudget{}
	}
	next := c.Transport
	if next == nil {
		next = http.DefaultTransport
	}
	c.Transport = &budgetTransport{next: next, budget: budget}
	return c
}

// RoundTrip implements http.RoundTripper.
func (t *budgetTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.awaitTurn(r.Context()); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusTooManyRequests {
		t.correctBudget(r, resp.Header)
		return resp, nil
	}
	resp.Body.Close()
	t.correctedAt.Store(0)
	until := time.Now().Add(rateLimitPause)
	if unix, err := strconv.ParseInt(resp.Header.Get("RateLimit-Reset"), 10, 64); err == nil {
		if reset := time.Unix(unix, 0); reset.After(time.Now()) && reset.Before(until) {
			until = reset
		}
	}
	if err := t.budget.MarkExhausted(r.Context(), budgetGroup, until); err != nil {
		return nil, err
	}
	return nil, &provider.BudgetError{Group: budgetGroup, Until: until}
}

// maxTurnWait is how long a call waits for the budget to refill. Work that needs several calls in a row would otherwise
// spend each restored call on its first, and never finish.
const maxTurnWait = 3 * time.Second

func (t *budgetTransport) awaitTurn(ctx context.Context) error {
	for end := time.Now().Add(maxTurnWait); ; {
		err := provider.TakeOne(ctx, t.budget, budgetGroup, budgetLimit())
		next := provider.ExhaustedUntil(err)
		if isSoon := next.After(time.Now()) && next.Before(end); !isSoon || !wait.Sleep(ctx, time.Until(next)) {
			return err
		}
	}
}

// correctionInterval spares the store a second write for most calls.
const correctionInterval = 10 * time.Second

// correctBudget takes Hetzner's count. Actions have a limit of their own.
func (t *budgetTransport) correctBudget(r *http.Request, header http.Header) {
	setter, canSet := t.budget.(provider.RemainingSetter)
	remaining, err := strconv.Atoi(header.Get("RateLimit-Remaining"))
	isRecent := time.Since(time.Unix(0, t.correctedAt.Load())) < correctionInterval
	if !canSet || err != nil || isRecent || strings.Contains(r.URL.Path, "/actions") {
		return
	}
	limit := budgetLimit()
	if setter.SetRemaining(r.Context(), budgetGroup, limit, min(max(remaining, 0), limit.Calls)) == nil { // else the next call does
		t.correctedAt.Store(time.Now().UnixNano())
	}
}

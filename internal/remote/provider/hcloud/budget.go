package hcloud

import (
	"net/http"
	"strconv"
	"time"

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
	c.Transport = &budgetTransport{next, budget}
	return c
}

// RoundTrip implements http.RoundTripper.
func (t *budgetTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := provider.TakeOne(r.Context(), t.budget, budgetGroup, budgetLimit()); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusTooManyRequests {
		return resp, err
	}
	resp.Body.Close()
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

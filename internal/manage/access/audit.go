package access

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// A wrong password is recorded as an event, with its address. In a flood only some are recorded, with a count of the rest, so
// that outsiders cannot fill the log or the database.
const (
	auditBurst           = 10
	auditRefillInterval  = 10 * time.Minute // per additional event
	auditAddressInterval = 10 * time.Minute // minimum gap between events for one address
)

// auditThrottle limits the events about wrong passwords. The zero value is ready to use.
type auditThrottle struct {
	mu         sync.Mutex
	tokens     float64
	refilledAt time.Time
	lastEvent  map[string]time.Time // by address
	suppressed int
}

// recordFailure counts a wrong guess and returns the text of its audit event, or "" if the event is suppressed.
func (t *auditThrottle) recordFailure(what, source string, now time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lastEvent == nil {
		t.lastEvent, t.tokens, t.refilledAt = map[string]time.Time{}, auditBurst, now
	}
	t.tokens = min(auditBurst, t.tokens+max(0, now.Sub(t.refilledAt)).Seconds()/auditRefillInterval.Seconds())
	t.refilledAt = now
	if last, known := t.lastEvent[source]; t.tokens < 1 || known && now.Sub(last).Abs() < auditAddressInterval {
		t.suppressed++
		return ""
	}
	if len(t.lastEvent) > maxTrackedAddresses {
		clear(t.lastEvent)
	}
	t.lastEvent[source], t.tokens = now, t.tokens-1
	text := "incorrect " + what + " from " + source
	if t.suppressed > 0 {
		text += fmt.Sprintf("; %d more since the last such event", t.suppressed)
	}
	t.suppressed = 0
	return text
}

// auditWrongGuess records a failed login of somebody who claims to be a caller. what is "password" or "code for anna". A failure
// to record it does not affect the response.
func (a *Access) auditWrongGuess(r *http.Request, claimed *rights.Caller, what string) {
	source := a.rateLimitKey(r)
	text := a.auditThrottle.recordFailure(what, source, a.now())
	if text == "" {
		return
	}
	a.describeRequest(claimed, r)
	_, err := a.store.AddEvent(rights.WithCaller(context.WithoutCancel(r.Context()), claimed), fleet.Event{At: a.now(), Actor: "talos-manager", Verb: "login.refused", Subject: "login", Text: text})
	if a.Log != nil {
		a.Log.Warn("wrong password", "source", source, "recorded", err == nil)
	}
}

package access

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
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

// recordFailure counts a wrong password and returns the text of its audit event, or "" if the event is suppressed.
func (t *auditThrottle) recordFailure(source string, now time.Time) string {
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
	text := "a wrong password came from " + source
	if t.suppressed > 0 {
		text += fmt.Sprintf("; %d more since the last event like this", t.suppressed)
	}
	t.suppressed = 0
	return text
}

// auditWrongPassword records a failed login. A failure to record it does not affect the response.
func (a *Access) auditWrongPassword(ctx context.Context, source string) {
	text := a.auditThrottle.recordFailure(source, a.now())
	if text == "" {
		return
	}
	_, err := a.store.AddEvent(context.WithoutCancel(ctx), fleet.Event{At: a.now(), Actor: "talos-manager", Verb: "login.refused", Subject: "login", Text: text})
	if a.Log != nil {
		a.Log.Warn("wrong password", "source", source, "recorded", err == nil)
	}
}

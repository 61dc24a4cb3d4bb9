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

// eventText counts a wrong password and returns the text of its event, or "" if it is suppressed.
func (a *auditThrottle) eventText(from string, now time.Time) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastEvent == nil {
		a.lastEvent, a.tokens, a.refilledAt = map[string]time.Time{}, auditBurst, now
	}
	a.tokens = min(auditBurst, a.tokens+max(0, now.Sub(a.refilledAt)).Seconds()/auditRefillInterval.Seconds())
	a.refilledAt = now
	if last, known := a.lastEvent[from]; a.tokens < 1 || known && now.Sub(last).Abs() < auditAddressInterval {
		a.suppressed++
		return ""
	}
	if len(a.lastEvent) > maxTrackedAddresses {
		clear(a.lastEvent)
	}
	a.lastEvent[from], a.tokens = now, a.tokens-1
	text := "a wrong password came from " + from
	if a.suppressed > 0 {
		text += fmt.Sprintf("; %d more since the last event like this", a.suppressed)
	}
	a.suppressed = 0
	return text
}

// auditWrongPassword records a failed login. A failure to record it does not affect the response.
func (a *Access) auditWrongPassword(ctx context.Context, from string) {
	text := a.auditThrottle.eventText(from, a.now())
	if text == "" {
		return
	}
	_, err := a.store.AddEvent(context.WithoutCancel(ctx), fleet.Event{At: a.now(), Actor: "talos-manager", Verb: "login.refused", Subject: "login", Text: text})
	if a.Log != nil {
		a.Log.Warn("wrong password", "source", from, "recorded", err == nil)
	}
}

package condition

import "time"

// Stale replaces Healthy while the stored state of a cluster is not current.
const Stale Code = "stale"

// AsStale marks the condition of a cluster or node as the last known one, for a reason. Without a reason it changes nothing.
func (c Condition) AsStale(reason string, checkedAt time.Time) Condition {
	if reason == "" {
		return c
	}
	if c.Code == Healthy {
		return Condition{Attention, Stale, "Stale", "Healthy at the last check, but " + reason, checkedAt}
	}
	if c.Level == OK {
		c.Level, c.Reason, c.Since = Attention, "Last known state: "+reason, checkedAt
	}
	c.Word += " (stale)"
	return c
}

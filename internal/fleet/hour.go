package fleet

import "time"

// HourRetention is how long hours are kept.
const HourRetention = 31 * 24 * time.Hour

// Hour summarizes one hour of a cluster or a server. Quiet hours are not stored. An hour without a subject records that the
// manager was running, so that a quiet hour can be told from an unobserved one.
type Hour struct {
	SubjectID string
	Start     time.Time
	Down      Minutes // a cluster's API, or a server's node, did not answer
	Degraded  Minutes // another urgent fault was open
	Changes   int
	Upgrade   string // "Talos v1.14.1", or "" if none ended in this hour
}

// Minutes is a set of the minutes of an hour. Bit 0 is the first minute.
type Minutes int64

// MinutesBetween returns the minutes of the hour from start that overlap the time between from and until.
func MinutesBetween(start, from, until time.Time) Minutes {
	first := max(0, int(from.Sub(start)/time.Minute))
	end := min(60, int((until.Sub(start)+time.Minute-1)/time.Minute))
	if first >= end {
		return 0
	}
	return 1<<end - 1<<first
}

// Has reports whether the set contains the minute, counted from 0.
func (m Minutes) Has(minute int) bool { return m&(1<<minute) != 0 }

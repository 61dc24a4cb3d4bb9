package usage

import (
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// Retention is the length of the longest history.
const Retention = 30 * 24 * time.Hour

// Rollup is a history with a fixed number of points. Each point is the mean of the samples in one step.
type Rollup struct{ Length, Step time.Duration }

// Rollups returns the histories that are kept of samples at the given interval.
func Rollups(interval time.Duration) map[client.UsageRange]Rollup {
	return map[client.UsageRange]Rollup{
		client.LastHour:  {time.Hour, max(time.Minute, interval)}, // a shorter step would show false gaps
		client.LastDay:   {24 * time.Hour, 15 * time.Minute},
		client.LastMonth: {Retention, 6 * time.Hour},
	}
}

// Starts returns the start of each step, oldest first. The last step contains now.
func (r Rollup) Starts(now time.Time) []time.Time {
	starts := make([]time.Time, r.Length/r.Step)
	for i := range starts {
		starts[i] = now.UTC().Truncate(r.Step).Add(-time.Duration(len(starts)-1-i) * r.Step)
	}
	return starts
}

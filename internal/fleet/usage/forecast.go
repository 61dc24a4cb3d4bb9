package usage

import (
	"math"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// A trend must hold in each of several periods, so that a single jump, such as an image pull, is none.
const (
	trendPeriods   = 4
	pointsInPeriod = 6 // 90 minutes
)

// DaysUntilFull extrapolates when a node's ephemeral partition, or the sum of its other volumes, has no space left.
// day is its history of the last day. The result is +Inf without steady growth, or with too little history.
func DaysUntilFull(day []Sample) float64 {
	known := lists.Filter(day, func(s Sample) bool { return s.Ephemeral.Used != nil && s.Disk.Used != nil })
	if len(known) <= trendPeriods*pointsInPeriod || known[len(known)-1].Time.Before(day[len(day)-2].Time) {
		return math.Inf(1) // the node is new, or no longer sampled
	}
	ephemeral := func(s Sample) float64 { return *s.Ephemeral.Capacity - *s.Ephemeral.Used }
	volumes := func(s Sample) float64 { return math.Round(*s.Disk.Capacity - *s.Disk.Used - ephemeral(s)) }
	return min(daysLeft(known, ephemeral), daysLeft(known, volumes))
}

func daysLeft(points []Sample, freeBytes func(Sample) float64) float64 {
	free, last := lists.Map(points, freeBytes), len(points)-1
	perDay := math.Inf(1)
	for from := last - trendPeriods*pointsInPeriod; from < last; from += pointsInPeriod {
		to := from + pointsInPeriod
		perDay = min(perDay, 24*(free[from]-free[to])/points[to].Time.Sub(points[from].Time).Hours())
	}
	// Below an earlier peak, the disk only refills what garbage collection has freed.
	if perDay <= 0 || free[last] >= slices.Min(free[:last-pointsInPeriod]) {
		return math.Inf(1)
	}
	return free[last] / perDay
}

package operations

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// durationStats summarizes the durations of the recent operations of one kind.
type durationStats struct {
	Kind                     string
	Runs                     int
	Fastest, Median, Slowest string
	Points                   string // of the sparkline, oldest first
	LastX, LastY             string
}

const (
	maxDurationRuns = 30
	minDurationRuns = 2 // a line needs two points
	sparklineWidth  = 120.0
	sparklineHeight = 24.0
)

// loadDurations returns the statistics of each kind that occurs in ops.
func (s *Site) loadDurations(ctx context.Context, ops []fleet.Operation) ([]durationStats, error) {
	var all []durationStats
	for _, kind := range verb.Kinds() {
		if !slices.ContainsFunc(ops, func(op fleet.Operation) bool { return op.Kind == kind }) {
			continue
		}
		runs, err := s.Store.RunTimes(ctx, kind, maxDurationRuns)
		if err != nil {
			return nil, err
		}
		if len(runs) >= minDurationRuns {
			all = append(all, summarizeDurations(kind, runs))
		}
	}
	return all, nil
}

func summarizeDurations(kind string, runs []store.RunTime) durationStats {
	took := lists.Map(runs, func(r store.RunTime) time.Duration { return r.Duration })
	sorted := slices.Sorted(slices.Values(took))
	d := durationStats{
		Kind: kind, Runs: len(runs), Fastest: page.FormatDuration(sorted[0]), Median: page.FormatDuration(sorted[len(sorted)/2]), Slowest: page.FormatDuration(sorted[len(sorted)-1]),
	}
	top := max(sorted[len(sorted)-1], time.Second)
	var points []string
	for i, t := range took {
		x := 2 + (sparklineWidth-4)*float64(i)/float64(len(took)-1)
		y := sparklineHeight - 3 - (sparklineHeight-6)*float64(t)/float64(top)
		d.LastX, d.LastY = page.FormatCoordinate(x), page.FormatCoordinate(y)
		points = append(points, d.LastX+","+d.LastY)
	}
	d.Points = strings.Join(points, " ")
	return d
}

package page

import (
	"fmt"
	"time"
)

// TimeAxis is the time range of a chart.
type TimeAxis struct{ From, To time.Time }

// PercentAt returns the position of t on the axis, clamped to 0..100.
func (a TimeAxis) PercentAt(t time.Time) float64 {
	length := a.To.Sub(a.From)
	if length <= 0 {
		return 0
	}
	return min(100, max(0, 100*float64(t.Sub(a.From))/float64(length)))
}

// TickInterval returns a round duration that divides the axis into at most about n parts.
func (a TimeAxis) TickInterval(n int) time.Duration {
	for _, d := range []time.Duration{
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute,
		10 * time.Minute, 30 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	} {
		if a.To.Sub(a.From) <= d*time.Duration(n) {
			return d
		}
	}
	return 24 * time.Hour * time.Duration(1+int(a.To.Sub(a.From)/(24*time.Hour))/n)
}

// Tick is a label on an axis and its position.
type Tick struct{ X, Text string }

// Ticks returns the axis labels, as offsets from the start.
func (a TimeAxis) Ticks() []Tick {
	var all []Tick
	unit := a.TickInterval(6)
	for d := time.Duration(0); a.From.Add(d).Before(a.To); d += unit {
		if x := a.PercentAt(a.From.Add(d)); x < 94 { // leave space for the label
			all = append(all, Tick{FormatPercent(x), formatTick(d)})
		}
	}
	return all
}

func formatTick(d time.Duration) string {
	switch {
	case d == 0:
		return "0"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour && d%time.Minute == 0:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < time.Hour:
		return fmt.Sprintf("%d:%02d min", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d d", int(d.Hours()/24))
}

package page

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// chartHeight is the height of a plot in its own units. Each sample is one unit wide.
const chartHeight = 100

// chart is a plot of up to three series over time.
type chart struct {
	title, current      string
	format              func(float64) string
	axis                TimeAxis
	area, dashed, limit series
}

type series struct {
	name   string
	now    *float64
	values []*float64 // nil is a gap
	count  int        // of known values
	sum    float64
	peak   float64
}

func (s *series) add(v *float64) {
	s.values = append(s.values, v)
	if v != nil {
		s.count, s.sum, s.peak = s.count+1, s.sum+*v, max(s.peak, *v)
	}
}

func (c *chart) add(area, dashed, limit *float64) {
	c.area.add(area)
	c.dashed.add(dashed)
	c.limit.add(limit)
}

// top returns the value at the upper edge, which is never zero.
func (c chart) top() float64 { return max(c.area.peak, c.dashed.peak, c.limit.peak, 1) }

// path returns the SVG path of a series. A sample is the average of an interval, so it is drawn as a step, which also
// keeps a lone sample visible. If filled, each run of samples starts and ends at the baseline.
func (c chart) path(s series, filled bool) string {
	const gap = -1
	y := func(x int) int {
		if x < 0 || x == len(s.values) || s.values[x] == nil {
			return gap
		}
		return chartHeight - int(math.Round(*s.values[x]/c.top()*chartHeight))
	}

	var d strings.Builder
	for x := range len(s.values) + 1 {
		switch from, to := y(x-1), y(x); {
		case from == to:
		case from == gap && filled:
			fmt.Fprintf(&d, "M%d %dV%d", x, chartHeight, to)
		case from == gap:
			fmt.Fprintf(&d, "M%d %d", x, to)
		case to == gap && filled:
			fmt.Fprintf(&d, "H%dV%d", x, chartHeight)
		case to == gap:
			fmt.Fprintf(&d, "H%d", x)
		default:
			fmt.Fprintf(&d, "H%dV%d", x, to)
		}
	}
	return d.String()
}

// ticks labels the axis with ages, which are the same in every reader's time zone.
func (c chart) ticks() (all []Tick) {
	unit := c.axis.TickInterval(4)
	for age := unit; c.axis.PercentAt(c.axis.To.Add(-age)) > 8; age += unit { // leave space for the label
		all = append(all, Tick{c.x(c.axis.To.Add(-age)), "−" + formatTick(age)})
	}
	return all
}

func (c chart) x(t time.Time) string { return FormatPercent(c.axis.PercentAt(t)) }

// summary returns the text alternative of the plot.
func (c chart) summary() string {
	text := fmt.Sprintf("%s, now %s.", c.title, c.current)
	for _, s := range []series{c.area, c.dashed} {
		if s.count > 0 {
			text += fmt.Sprintf(" %s: average %s, peak %s.", s.name, c.format(s.sum/float64(s.count)), c.format(s.peak))
		}
	}
	return text
}

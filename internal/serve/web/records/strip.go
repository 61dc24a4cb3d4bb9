package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

const (
	stripDays = 30
	day       = 24 * time.Hour
	// maxStripMoments limits the list below a strip, and maxStripMarks the outages drawn on it.
	maxStripMoments = 6
	maxStripMarks   = 120
)

// Strip is the last 30 days of a cluster or a server, on one axis. Days are those of UTC, like the logs.
type Strip struct {
	From, Until time.Time
	Observed    []period // when the subject existed and the manager was running
	Outages     []condition.Outage
	Upgrades    []fleet.Hour
	Changes     []int // by day
}

type period struct{ From, Until time.Time }

// LoadStrips returns the strips of the given subjects. since holds, by subject ID, the time at which each began to run.
func (s *Site) LoadStrips(ctx context.Context, since map[string]time.Time) (map[string]Strip, error) {
	now := time.Now().UTC()
	from := now.Truncate(day).AddDate(0, 0, 1-stripDays)
	ids := []string{""}
	for id := range since {
		ids = append(ids, id)
	}
	hours, err := s.Store.Hours(ctx, from, ids...)
	if err != nil {
		return nil, err
	}
	bySubject := map[string][]fleet.Hour{}
	for _, h := range hours {
		bySubject[h.SubjectID] = append(bySubject[h.SubjectID], h)
	}

	strips := map[string]Strip{}
	for id, start := range since {
		st := Strip{
			From: from, Until: now.Truncate(time.Hour).Add(time.Hour), Observed: observedPeriods(bySubject[""], start),
			Outages: condition.Outages(bySubject[id]), Changes: make([]int, stripDays),
		}
		for _, h := range bySubject[id] {
			st.Changes[min(stripDays-1, int(h.Start.Sub(from)/day))] += h.Changes
			if h.Upgrade != "" {
				st.Upgrades = append(st.Upgrades, h)
			}
		}
		strips[id] = st
	}
	return strips, nil
}

// observedPeriods joins the consecutive hours that end after start. A subject with a zero start has never run.
func observedPeriods(hours []fleet.Hour, start time.Time) (all []period) {
	for _, h := range hours {
		end := h.Start.Add(time.Hour)
		switch last := len(all) - 1; {
		case start.IsZero() || !end.After(start):
		case last >= 0 && all[last].Until.Equal(h.Start):
			all[last].Until = end
		default:
			all = append(all, period{h.Start, end})
		}
	}
	return all
}

// x returns the position of t on the axis.
func (st Strip) x(t time.Time) string { return st.width(st.From, t, 0) }

// width returns the length of a time on the axis, but at least minPercent.
func (st Strip) width(from, until time.Time, minPercent float64) string {
	return fmt.Sprintf("%.2f%%", max(minPercent, 100*until.Sub(from).Seconds()/st.Until.Sub(st.From).Seconds()))
}

// dayPeriod returns the i-th day of the axis. The last one ends with the axis.
func (st Strip) dayPeriod(i int) period {
	if from := st.From.AddDate(0, 0, i); i < stripDays-1 {
		return period{from, from.Add(day)}
	}
	return period{st.From.AddDate(0, 0, i), st.Until}
}

// drawnOutages returns the worst outages, in reverse order, so that the worst is drawn on top.
func (st Strip) drawnOutages() []condition.Outage {
	all := worstOutages(st.Outages, maxStripMarks)
	slices.Reverse(all)
	return all
}

// worstOutages returns at most limit outages: down before degraded, and the longest first.
func worstOutages(all []condition.Outage, limit int) []condition.Outage {
	all = slices.SortedStableFunc(slices.Values(all), func(a, b condition.Outage) int {
		return cmp.Or(cmp.Compare(outageClass(b), outageClass(a)), cmp.Compare(b.Until.Sub(b.From), a.Until.Sub(a.From)))
	})
	return all[:min(len(all), limit)]
}

func outageClass(o condition.Outage) string {
	if o.Down {
		return "down"
	}
	return "degraded"
}

func describeOutage(o condition.Outage) string {
	return outageClass(o) + " for " + fleet.FormatDuration(o.Until.Sub(o.From))
}

// stripMoment is an entry of the list below a strip. The list is the strip's legend, and its table.
type stripMoment struct {
	At          time.Time
	Class, Text string
}

// moments returns the worst outages and the last upgrades, oldest first.
func (st Strip) moments() (all []stripMoment) {
	for _, o := range worstOutages(st.Outages, maxStripMoments) {
		all = append(all, stripMoment{o.From, outageClass(o), describeOutage(o)})
	}
	for _, h := range st.Upgrades[max(0, len(st.Upgrades)-maxStripMoments):] {
		all = append(all, stripMoment{h.Start, "upgrade", h.Upgrade})
	}
	slices.SortStableFunc(all, func(a, b stripMoment) int { return a.At.Compare(b.At) })
	return all
}

func (st Strip) countChanges() (n int) {
	for _, changes := range st.Changes {
		n += changes
	}
	return n
}

// summary describes the strip for screen readers.
func (st Strip) summary() string {
	return fmt.Sprintf("Last %d days: %s, %s, %s", stripDays, fleet.FormatCount(len(st.Outages), "outage"),
		fleet.FormatCount(len(st.Upgrades), "upgrade"), fleet.FormatCount(st.countChanges(), "change"))
}

// changeBarHeight returns the height in pixels of a day's bar of changes.
func changeBarHeight(changes int) int { return min(3+2*changes, 15) }

package page

import (
	"strings"
	"testing"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
)

// hourOfCPU returns the history of four cores, with the given usage by minute.
func hourOfCPU(used map[int]float64) (h UsageHistory) {
	for minute := range 60 {
		h.Current = client.Usage{Time: time.Unix(int64(60*minute), 0)}
		if cores, ok := used[minute]; ok {
			h.Current.CPU = client.ResourceUsage{Used: &cores, Requested: new(2.0), Capacity: new(4.0)}
		}
		h.Samples = append(h.Samples, h.Current)
	}
	return h
}

func TestUsageIsDrawnAsSampled(t *testing.T) {
	gaps := hourOfCPU(map[int]float64{0: 1, 1: 3, 59: 2})
	marked := hourOfCPU(map[int]float64{59: 1})
	marked.Marks = []ChartMark{{At: time.Unix(55*60, 0), Kind: "Reboot"}, {At: time.Unix(40*60, 0), Kind: "Boot"}}

	day := hourOfCPU(map[int]float64{59: 1})
	day.Range, day.Current.CPU.Capacity = client.LastDay, new(6.0)

	for _, tc := range []struct {
		reason string
		view   templ.Component
		want   string
	}{
		{"a gap is empty, and a lone sample has a width", UsageCharts(gaps), `d="M0 100V75H1V25H2V100M59 100V50H60V100"`},
		{"lines have gaps too", UsageCharts(gaps), `class="dashed" d="M0 50H2M59 50H60"`},
		{"the average ignores gaps", UsageCharts(gaps), "CPU, now 50 % of 4 cores. Used: average 2 cores, peak 3 cores."},
		{"a short history has a short axis", UsageCharts(hourOfCPU(map[int]float64{59: 1})), `viewBox="0 0 3 100"`},
		{"the axis includes the oldest mark", UsageCharts(marked), `class="event" x="75.00%"`},
		{"an old sample is not current", UsageCharts(hourOfCPU(map[int]float64{3: 1})), "CPU, now unknown."},
		{"a day keeps its axis", UsageCharts(day), `viewBox="0 0 60 100"`},
		{"the top is the current capacity", UsageCharts(day), ">6 cores</text>"},
		{"boots have their own row", UsageCharts(marked), `cy="42"`},
		{"no samples", UsageCharts(hourOfCPU(nil)), "No samples"},
		{"sampling is off", UsageCharts(UsageHistory{Disabled: true}), "SAMPLE_EVERY=0"},
		{"a bar shows the share", UsageBar(CPU, gaps.Current), `width="50.00%"`},
		{"unknown is not zero", UsageBar(Disk, gaps.Current), "unknown"},
	} {
		var html strings.Builder
		if err := tc.view.Render(t.Context(), &html); err != nil || !strings.Contains(html.String(), tc.want) {
			t.Errorf("%s: want %s in %s (%v)", tc.reason, tc.want, &html, err)
		}
	}
}

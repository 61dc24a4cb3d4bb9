package page

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// UsageHistory is the data of the usage charts of a node or a cluster.
type UsageHistory struct {
	Path      string // of the page, for the links to other ranges
	Range     client.UsageRange
	Current   client.Usage
	Samples   []client.Usage // evenly spaced, oldest first
	Marks     []ChartMark    // newest first
	Network   bool           // adds the chart of network traffic
	Unsampled int            // nodes that Current lacks
	Disabled  bool           // sampling is off
}

// ChartMark is an event on the time axis.
type ChartMark struct {
	At   time.Time
	Kind string // the axis shows its first letter
	Href string // optional
}

// y puts boots below operations, which often cause one.
func (m ChartMark) y() int {
	if m.Href == "" {
		return 42
	}
	return 24
}

var usageRanges = []Option{
	{Value: string(client.LastHour), Name: "1 hour"},
	{Value: string(client.LastDay), Name: "1 day"},
	{Value: string(client.LastMonth), Name: "30 days"},
}

// UsageRangeOf returns the range in the request's address, by default the last hour.
func UsageRangeOf(r *http.Request) client.UsageRange {
	if value := r.URL.Query().Get("range"); OptionNames(usageRanges)[value] != "" {
		return client.UsageRange(value)
	}
	return client.LastHour
}

// Address adds the range to a View.Address, so that live updates keep it.
func (h UsageHistory) Address(address string) string {
	switch {
	case h.Range == client.LastHour:
		return address
	case strings.Contains(address, "?"):
		return address + "&range=" + string(h.Range)
	}
	return address + "?range=" + string(h.Range)
}

// Part returns the charts as a live part.
func (h UsageHistory) Part() Part { return NewPart("usage", h, UsageCharts) }

// minChartSamples is the length of the shortest time axis.
const minChartSamples = 3

// charts returns nothing if the range has no sample. The axis of an hour starts at the first sample or mark, so that
// a short history fills it. Longer ranges would magnify their coarse steps.
func (h UsageHistory) charts() []chart {
	first := slices.IndexFunc(h.Samples, func(u client.Usage) bool { return u != client.Usage{Time: u.Time} })
	if first < 0 || len(h.Samples) < 2 {
		return nil
	}
	if h.Range == client.LastDay || h.Range == client.LastMonth {
		first = 0
	}
	for first > 0 && len(h.Marks) > 0 && h.Marks[len(h.Marks)-1].At.Before(h.Samples[first].Time) {
		first--
	}
	samples := h.Samples[max(0, min(first, len(h.Samples)-minChartSamples)):]
	step := samples[1].Time.Sub(samples[0].Time)
	axis := TimeAxis{From: samples[0].Time, To: samples[len(samples)-1].Time.Add(step)}

	var all []chart
	for _, r := range Resources {
		now := r.of(h.Current)
		c := chart{title: r.Name, format: r.format, axis: axis, current: r.describe(now)}
		c.area.name, c.dashed.name, c.limit.name = "Used", "Requested", "Capacity"
		c.area.now, c.dashed.now = now.Used, now.Requested
		c.limit.peak = ptr.Deref(now.Capacity, 0) // the averages lag behind a new node
		for _, u := range samples {
			c.add(r.of(u).Used, r.of(u).Requested, r.of(u).Capacity)
		}
		all = append(all, c)
	}
	if !h.Network {
		return all
	}

	c := chart{title: "Network", format: formatRate, axis: axis, current: "unknown"}
	c.area.name, c.dashed.name, c.dashed.now = "Received", "Sent", h.Current.Sent
	if h.Current.Received != nil {
		c.current = formatRate(*h.Current.Received) + " received"
	}
	for _, u := range samples {
		c.add(u.Received, u.Sent, nil)
	}
	return append(all, c)
}

// Resource selects and formats one resource of a client.Usage.
type Resource struct {
	Name   string
	of     func(client.Usage) client.ResourceUsage
	format func(float64) string
}

// The resources that have a capacity.
var (
	CPU    = Resource{"CPU", func(u client.Usage) client.ResourceUsage { return u.CPU }, formatCores}
	Memory = Resource{"Memory", func(u client.Usage) client.ResourceUsage { return u.Memory }, formatMemory}
	Disk   = Resource{"Disk", func(u client.Usage) client.ResourceUsage { return u.Disk }, formatDisk}

	Resources = []Resource{CPU, Memory, Disk}
)

func (r Resource) describe(u client.ResourceUsage) string {
	percent := usage.Percent(u.Used, u.Capacity)
	if percent == nil {
		return "unknown"
	}
	return fmt.Sprintf("%.0f %% of %s", *percent, r.format(*u.Capacity))
}

// UsageSummary returns the known shares as text: "CPU 12 % · Memory 40 %".
func UsageSummary(u client.Usage) (text string) {
	for _, r := range Resources {
		if percent := usage.Percent(r.of(u).Used, r.of(u).Capacity); percent != nil {
			text = JoinNonEmpty(text, fmt.Sprintf("%s %.0f %%", r.Name, *percent))
		}
	}
	return text
}

func formatCores(v float64) string  { return usage.FormatCores(v) + " cores" }
func formatMemory(v float64) string { return fleet.FormatBinaryBytes(int64(v)) }
func formatDisk(v float64) string   { return fleet.FormatBytes(int64(v)) }
func formatRate(v float64) string   { return formatDisk(v) + "/s" }

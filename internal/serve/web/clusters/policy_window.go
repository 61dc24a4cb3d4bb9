package clusters

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// week lists the days in the order of the form.
var week = []time.Weekday{time.Monday, time.Tuesday, time.Wednesday, time.Thursday, time.Friday, time.Saturday, time.Sunday}

// window is a row of the policy form: some days, and the same hours on each. A policy stores it as one text for each run of days.
type window struct {
	Days     [7]bool // by time.Weekday
	From, To string  // "02:00"
}

// groupWindows converts a policy's windows to rows, and merges windows with equal hours.
func groupWindows(texts []string) (rows []window) {
	clock := func(sinceMidnight time.Duration) string { return time.Time{}.Add(sinceMidnight).Format("15:04") }
	for _, text := range texts {
		parsed, _ := fleet.ParseWindow(text) // validated when it was saved
		from, to := clock(parsed.From), clock(parsed.To)
		i := slices.IndexFunc(rows, func(w window) bool { return w.From == from && w.To == to })
		if i < 0 {
			i, rows = len(rows), append(rows, window{From: from, To: to})
		}
		for _, day := range parsed.Days {
			rows[i].Days[day] = true
		}
	}
	return rows
}

// formWindows returns the rows that the form shows: the input of a rejected form, or the policy's windows and one unused row.
func formWindows(ctx context.Context, p fleet.Policy) []window {
	if page.WasRejected(ctx, "policy") {
		return readWindows(page.SentFormFrom(ctx).Form)
	}
	return append(groupWindows(p.Windows), window{From: "02:00", To: "06:00"})
}

func readWindows(form url.Values) (rows []window) {
	for i := 0; form.Has(timeFieldName("from", i)); i++ {
		w := window{From: form.Get(timeFieldName("from", i)), To: form.Get(timeFieldName("to", i))}
		for _, day := range week {
			w.Days[day] = slices.Contains(form["windows"], dayFieldValue(day, i))
		}
		rows = append(rows, w)
	}
	return rows
}

func timeFieldName(name string, row int) string { return fmt.Sprintf("%s-%d", name, row) }

func dayFieldValue(day time.Weekday, row int) string { return fmt.Sprintf("%s-%d", shortDay(day), row) }

func shortDay(day time.Weekday) string { return day.String()[:3] }

// dayRuns returns the row's days as runs of consecutive days.
func (w window) dayRuns() (runs [][]time.Weekday) {
	for i, day := range week {
		switch {
		case !w.Days[day]:
		case i > 0 && w.Days[week[i-1]]:
			runs[len(runs)-1] = append(runs[len(runs)-1], day)
		default:
			runs = append(runs, []time.Weekday{day})
		}
	}
	return runs
}

// end returns the closing time. A time input shows midnight as 00:00, which would make a whole day look empty.
func (w window) end() string {
	if w.To == "00:00" {
		return "24:00"
	}
	return w.To
}

// policyWindows returns the row in the syntax of fleet.ParseWindow.
func (w window) policyWindows() (texts []string) {
	for _, run := range w.dayRuns() {
		days := shortDay(run[0])
		if len(run) > 1 {
			days += "-" + shortDay(run[len(run)-1])
		}
		texts = append(texts, days+" "+w.From+"-"+w.end())
	}
	return texts
}

// String describes the row, as in "Saturdays and Sundays 02:00–06:00".
func (w window) String() string {
	var names []string
	for _, run := range w.dayRuns() {
		switch {
		case len(run) == len(week):
			names = append(names, "daily")
		case len(run) > 2:
			names = append(names, run[0].String()+"s to "+run[len(run)-1].String()+"s")
		default:
			for _, day := range run {
				names = append(names, day.String()+"s")
			}
		}
	}
	return strings.Join(names, " and ") + " " + w.From + "–" + w.end()
}

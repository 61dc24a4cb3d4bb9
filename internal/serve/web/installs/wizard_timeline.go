package installs

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// planAxis is the time axis of a plan's bars, from now to the end of its last phase.
type planAxis struct{ page.TimeAxis }

func newPlanAxis(p install.Plan) planAxis {
	a := planAxis{page.TimeAxis{From: p.At, To: p.At.Add(time.Second)}}
	for _, s := range p.Servers {
		for _, phase := range s.Phases {
			for _, t := range []time.Time{phase.Works, phase.End} {
				if t.After(a.To) {
					a.To = t
				}
			}
		}
	}
	return a
}

// segment is a part of a bar, during which a phase works or waits.
type segment struct {
	X, Width, Middle string
	Number           string // of the phase; "" if it does not fit
	Class            string
}

func (a planAxis) segments(s install.PlannedInstall) []segment {
	var all []segment
	for _, phase := range s.Phases {
		number := strconv.Itoa(slices.Index(install.Phases(), phase.Name) + 1)
		works := phase.Works
		if works.IsZero() { // the wait never ends
			works = a.To
		}
		if works.After(phase.Start) {
			all = append(all, a.newSegment(phase.Start, works, "waits", ""))
		}
		if phase.End.After(works) {
			all = append(all, a.newSegment(works, phase.End, "works install-plan-phase-"+number, number))
		}
	}
	return all
}

func (a planAxis) newSegment(from, to time.Time, class, number string) segment {
	left, right := a.PercentAt(from), a.PercentAt(to)
	if right-left < 4 { // narrower than its number
		number = ""
	}
	return segment{X: page.FormatPercent(left), Width: page.FormatPercent(right - left), Middle: page.FormatPercent((left + right) / 2), Number: number, Class: class}
}

// describeWaits lists what an install waits for, and how long.
func describeWaits(s install.PlannedInstall) (all []string) {
	for _, phase := range s.Phases {
		switch duration := phase.Works.Sub(phase.Start); {
		case phase.WaitsFor == "":
		case phase.Works.IsZero():
			all = append(all, "Waits for "+phase.WaitsFor+" indefinitely")
		case duration >= time.Second:
			all = append(all, "Waits "+page.FormatDuration(duration)+" for "+phase.WaitsFor)
		}
	}
	return all
}

// timelineRows returns the installs that get a row. Of a long plan these are the first and the last ones, and some with problems.
func timelineRows(p install.Plan) (rows []install.PlannedInstall) {
	const atEachEnd = maxUngrouped / 2
	for i, s := range p.Servers {
		if i < atEachEnd || i >= len(p.Servers)-atEachEnd || len(s.Problems)+len(s.Warnings) > 0 && len(rows) < 2*maxUngrouped {
			rows = append(rows, s)
		}
	}
	return rows
}

// countFinishing returns the number of installs that end without a person's help.
func countFinishing(p install.Plan) (n int) {
	for _, s := range p.Servers {
		if len(s.Problems) == 0 && !s.End.IsZero() {
			n++
		}
	}
	return n
}

func describeSaving(a install.Alternative) string {
	if a.SavesTotal >= time.Second {
		return "Finishes " + page.FormatDuration(a.SavesTotal) + " earlier"
	}
	return page.FormatDuration(a.SavesAverage) + " earlier per server, on average"
}

// alternativeURL returns the address of the plan that follows a, or "" if the page has no such choice.
func (d planData) alternativeURL(a install.Alternative) string {
	c := d.planChoices
	if len(a.Order) == 0 && a.Boot == "" {
		return ""
	}
	rest := slices.DeleteFunc(records.ServerIDs(d.Servers), func(id string) bool { return slices.Contains(a.Order, id) })
	c.Refs, c.Options.Boot = slices.Concat(a.Order, rest), cmp.Or(a.Boot, c.Options.Boot)
	return c.url()
}

// describeBudget says how much of a provider's rate limit a plan uses.
func describeBudget(p install.Plan, b install.PlannedBudget) string {
	text := fmt.Sprintf("%s of %s: %s needed, limit %d per %s, %d used", b.Group, b.Account, fleet.FormatCount(b.Needed, "call"), b.Limit.Calls, fleet.FormatDuration(b.Limit.Window), b.Used)
	if back := b.RestoredAt.Sub(p.At); b.Used > 0 && back > 0 {
		text += ", resets in " + page.FormatDuration(back)
	}
	return text
}

func planSheet(plan install.Plan) page.Sheet {
	sheet := page.Sheet{Name: "install-plan", Columns: []string{"server", "cluster", "role", "account", "phase", "starts", "works", "ends", "waits for", "problem"}}
	for _, s := range plan.Servers {
		var problems []string
		for _, p := range s.Problems {
			problems = append(problems, page.PatternRedactor.String(p.Text))
		}
		phases := s.Phases
		if len(phases) == 0 { // a refused install still gets a row
			phases = []client.PlannedPhase{{}}
		}
		for _, p := range phases {
			sheet.Rows = append(sheet.Rows, []string{
				s.Server, s.Cluster, string(s.Role), s.Account, p.Name, page.SheetTime(p.Start), page.SheetTime(p.Works), page.SheetTime(p.End), p.WaitsFor, strings.Join(problems, "; "),
			})
		}
	}
	return sheet
}

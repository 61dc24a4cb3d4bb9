package installs

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// planAxis is the time that all bars of a plan are drawn on: from now to the end of its last phase.
type planAxis struct{ page.TimeAxis }

func planAxisOf(p install.Plan) planAxis {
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

// stretch is a piece of a bar: a phase that works, or waits.
type stretch struct {
	X, Width, Middle string
	Number           string // of the phase; "" where there is no room for it
	Class            string
}

// phases are the phases of one install on the axis.
func (a planAxis) phases(s install.PlannedInstall) []stretch {
	var all []stretch
	for _, phase := range s.Phases {
		number := strconv.Itoa(slices.Index(install.Phases(), phase.Name) + 1)
		works := phase.Works
		if works.IsZero() { // it waits for what never comes
			works = a.To
		}
		if works.After(phase.Start) {
			all = append(all, a.stretch(phase.Start, works, "waits", ""))
		}
		if phase.End.After(works) {
			all = append(all, a.stretch(works, phase.End, "works install-plan-phase-"+number, number))
		}
	}
	return all
}

func (a planAxis) stretch(from, to time.Time, class, number string) stretch {
	if a.PercentAt(to)-a.PercentAt(from) < 4 { // narrower than its number
		number = ""
	}
	return stretch{X: page.FormatPercent(a.PercentAt(from)), Width: page.FormatPercent(a.PercentAt(to) - a.PercentAt(from)), Middle: page.FormatPercent((a.PercentAt(from) + a.PercentAt(to)) / 2), Number: number, Class: class}
}

// wait is what an install waits for, and how long.
type wait struct {
	What  string
	Long  time.Duration
	Never bool // it never comes
}

// waitsOf are what an install waits for, the longest first.
func waitsOf(s install.PlannedInstall) []wait {
	var all []wait
	for _, phase := range s.Phases {
		switch {
		case phase.WaitsFor == "":
		case phase.Works.IsZero():
			all = append(all, wait{What: phase.WaitsFor, Never: true})
		case phase.Works.Sub(phase.Start) >= time.Second:
			all = append(all, wait{What: phase.WaitsFor, Long: phase.Works.Sub(phase.Start)})
		}
	}
	slices.SortStableFunc(all, func(a, b wait) int { return cmp.Compare(b.Long, a.Long) })
	return all
}

// saving says what a shorter way saves.
func saving(s install.Alternative) string {
	if s.SavesTotal >= time.Second {
		return "Over " + page.FormatDuration(s.SavesTotal) + " earlier"
	}
	return page.FormatDuration(s.SavesAverage) + " earlier for each, on the average"
}

// budgetText says what a plan takes from a budget.
func budgetText(p install.Plan, b install.PlannedBudget) string {
	text := fmt.Sprintf("%s of %s: %s needed, %d in %s are allowed, %d used now", b.Group, b.Account, page.FormatCount(b.Needed, "call"), b.Limit.Calls, fleet.FormatDuration(b.Limit.Window), b.Used)
	if back := b.RestoredAt.Sub(p.At); b.Used > 0 && back > 0 {
		text += ", all back in " + page.FormatDuration(back)
	}
	return text
}

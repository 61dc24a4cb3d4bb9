package operations

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// timelineData is an operation and what was under way beside it, on one axis of time.
type timelineData struct {
	Phases []verb.Phase // of the operations that are drawn in several pieces
	Rows   []timelineRow
	Ticks  []page.Tick
	More   int    // operations beside it that are not drawn
	All    string // address of all of them
	Marks  bool   // there are restarts in it
	Skips  bool   // there are skipped steps in it
}

// timelineRow is one operation.
type timelineRow struct {
	ID, Name, What string
	Own            bool // it is the page's
	Status         page.Status
	Bars           []timelineBar
	Marks          []string // where restarts were ordered
	Phases         []string // how long each took, "" where it did not come to it
	Skipped        string   // "without “label the node”"
	Begun, End     time.Time
}

// timelineBar is a piece of the axis, in percent of its length.
type timelineBar struct{ Class, X, Width string }

const (
	timelineRows = 20
	besideMost   = 200
)

// axis is one that operations are drawn on.
type axis struct{ page.TimeAxis }

func (a axis) bar(class string, from, to time.Time) timelineBar {
	x := a.PercentAt(from)
	return timelineBar{class, page.FormatPercent(x), page.FormatPercent(max(0.3, a.PercentAt(to)-x))}
}

// timeline reads what was under way beside op: in its cluster, or asked for in one breath.
func (s *Site) timeline(ctx context.Context, op fleet.Operation, restarts []operation.Restart) (timelineData, error) {
	beside := store.OverlapQuery{ClusterID: op.ClusterID, Kind: op.Kind, Actor: op.Actor, From: op.CreatedAt, To: op.FinishedAt, Limit: besideMost}
	all, err := s.Store.OverlappingOperations(ctx, beside)
	if err != nil {
		return timelineData{}, err
	}
	i := slices.IndexFunc(all, func(o fleet.Operation) bool { return o.ID == op.ID })
	if i < 0 {
		all, i = append(all, op), len(all)
	}
	shown := rowsAround(all, i, timelineRows)
	rows, err := s.ops.OperationRows(ctx, shown, page.Names{})
	if err != nil {
		return timelineData{}, err
	}
	d := drawTimeline(op, shown, rows, restarts, time.Now())
	d.More = len(all) - len(shown)
	d.All = operationQuery{Cluster: op.ClusterID, Kind: op.Kind}.address()
	return d, nil
}

// rowsAround gives at most n of all, with the one at i among them.
func rowsAround(all []fleet.Operation, i, n int) []fleet.Operation {
	from := max(0, min(i-n/2, len(all)-n))
	return all[from:min(len(all), from+n)]
}

// drawTimeline puts operations on one axis: that of the page's, and as long again on both sides if the others were then.
func drawTimeline(op fleet.Operation, all []fleet.Operation, rows []progress.OperationRow, restarts []operation.Restart, now time.Time) timelineData {
	a := axis{page.TimeAxis{From: op.CreatedAt, To: operationEnd(op, now)}}
	a = a.along(all, now)
	phased := phasedAmong(op, all)
	d := timelineData{Phases: phased.Phases, Ticks: a.Ticks(), Marks: len(restarts) > 0}
	for i, o := range all {
		row := timelineRow{
			ID: o.ID, Name: rowSubject(rows[i]), What: page.KindTitle(o.Kind), Own: o.ID == op.ID, Status: page.Status{Tone: rows[i].Status.Tone, Label: rows[i].Status.Label},
			Begun: o.CreatedAt, End: o.FinishedAt, Skipped: page.DescribeSkippedSteps(o),
		}
		d.Skips = d.Skips || row.Skipped != ""
		row.Bars, row.Phases = a.bars(o, phased, now)
		if row.Own {
			for _, r := range restarts {
				row.Marks = append(row.Marks, page.FormatPercent(a.PercentAt(r.At)))
			}
		}
		d.Rows = append(d.Rows, row)
	}
	return d
}

// phasedAmong is the kind of operation whose phases a timeline shows: the page's own, or that of the first beside it that has some.
func phasedAmong(op fleet.Operation, all []fleet.Operation) verb.Verb {
	for _, o := range append([]fleet.Operation{op}, all...) {
		if v := verb.ByKind(o.Kind); len(v.Phases) > 0 {
			return v
		}
	}
	return verb.Verb{}
}

func rowSubject(row progress.OperationRow) string {
	switch {
	case row.Server != "":
		return row.Server
	case row.Cluster != "":
		return row.Cluster
	}
	return page.KindTitle(row.Kind)
}

// along is the axis that shows the others, too, as far as they are near.
func (a axis) along(all []fleet.Operation, now time.Time) axis {
	length := max(a.To.Sub(a.From), time.Minute)
	out := a
	for _, o := range all {
		if o.CreatedAt.Before(out.From) && a.From.Sub(o.CreatedAt) <= length {
			out.From = o.CreatedAt
		}
		if end := operationEnd(o, now); end.After(out.To) && end.Sub(a.To) <= length {
			out.To = end
		}
	}
	if unit := out.TickInterval(50); out.To.Equal(now) { // so that it is not drawn anew for every second
		out.To = now.Truncate(unit).Add(unit)
	}
	return out
}

func operationEnd(op fleet.Operation, now time.Time) time.Time {
	if op.FinishedAt.IsZero() {
		return now
	}
	return op.FinishedAt
}

// bars are the phases of an operation and how long each took; one of another kind than phased is drawn in one piece.
func (a axis) bars(op fleet.Operation, phased verb.Verb, now time.Time) (bars []timelineBar, took []string) {
	took = make([]string, len(phased.Phases))
	now = a.rounded(now)
	if op.Kind != phased.Kind {
		phased = verb.Verb{}
	}

	for i, s := range phaseStretches(op, phased, now) {
		if s.from.IsZero() {
			continue
		}
		class := fmt.Sprintf("phase-%d", i+1)
		if len(phased.Phases) == 0 {
			class = "phase-0"
		} else {
			took[i] = page.FormatDuration(s.to.Sub(s.from))
		}
		bars = append(bars, a.bar(class, s.from, s.to))
	}

	if len(bars) == 0 && !op.CreatedAt.IsZero() { // it waits for its turn
		bars = append(bars, a.bar("phase-0", op.CreatedAt, operationEnd(op, now)))
	}
	for _, step := range op.Steps {
		if step.State == fleet.Skipped {
			bars = append(bars, a.bar("skipped", step.StartedAt, step.FinishedAt))
		}
	}

	if end := operationEnd(op, now); op.State == fleet.Failed || op.State == fleet.Cancelled {
		bars = append(bars, timelineBar{"stopped", page.FormatPercent(max(0, a.PercentAt(end)-0.6)), "0.60%"})
	}
	return bars, took
}

func (a axis) rounded(now time.Time) time.Time {
	if now.After(a.To) {
		return a.To
	}
	return now.Truncate(a.TickInterval(50))
}

type phaseStretch struct{ from, to time.Time }

// phaseStretches are from when to when an operation was in each phase, or in the one that it has.
func phaseStretches(op fleet.Operation, v verb.Verb, now time.Time) []phaseStretch {
	out := make([]phaseStretch, max(1, len(v.Phases)))
	in := 0
	for _, step := range op.Steps {
		in = max(in, v.PhaseIndex(step.Name))
		if step.StartedAt.IsZero() {
			continue
		}
		to := step.FinishedAt
		if to.IsZero() {
			to = operationEnd(op, now)
		}
		if out[in].from.IsZero() || step.StartedAt.Before(out[in].from) {
			out[in].from = step.StartedAt
		}
		if to.After(out[in].to) {
			out[in].to = to
		}
	}
	return out
}

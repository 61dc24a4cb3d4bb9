package operations

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/store"
)

// timelineData shows an operation and the operations that ran at the same time, on one time axis.
type timelineData struct {
	Phases      []verb.Phase // empty if each operation is one bar
	Rows        []timelineRow
	Ticks       []page.Tick
	Omitted     int    // overlapping operations that are not drawn
	ListURL     string // lists all of them
	HasRestarts bool
	HasSkips    bool
}

type timelineRow struct {
	ID, Name, Kind string
	IsCurrent      bool // the page is about this operation
	Status         page.Status
	Bars           []timelineBar
	Restarts       []string // positions on the axis
	Phases         []string // the duration of each; "" if it was not reached
	Skipped        string   // "without “label the node”"
	Started, End   time.Time
}

// timelineBar is a span on the axis, in percent of its length.
type timelineBar struct{ Class, X, Width string }

const (
	maxTimelineRows = 20
	maxOverlapping  = 200
)

type axis struct{ page.TimeAxis }

func (a axis) bar(class string, from, to time.Time) timelineBar {
	x := a.PercentAt(from)
	return timelineBar{class, page.FormatPercent(x), page.FormatPercent(max(0.3, a.PercentAt(to)-x))}
}

// loadTimeline reads the operations that overlapped with op: in its cluster or, without one, of its kind and actor.
func (s *Site) loadTimeline(ctx context.Context, op fleet.Operation, restarts []operation.Restart) (timelineData, error) {
	overlap := store.OverlapQuery{ClusterID: op.ClusterID, Kind: op.Kind, Actor: op.Actor, From: op.CreatedAt, To: op.FinishedAt, Limit: maxOverlapping}
	all, err := s.Store.OverlappingOperations(ctx, overlap)
	if err != nil {
		return timelineData{}, err
	}
	i := slices.IndexFunc(all, func(o fleet.Operation) bool { return o.ID == op.ID })
	if i < 0 {
		all, i = append(all, op), len(all)
	}
	shown := rowsAround(all, i, maxTimelineRows)
	rows, err := s.ops.OperationRows(ctx, shown, page.Names{})
	if err != nil {
		return timelineData{}, err
	}
	d := drawTimeline(op, shown, rows, restarts, time.Now())
	d.Omitted = len(all) - len(shown)
	d.ListURL = listQuery{Cluster: op.ClusterID, Kind: op.Kind}.address()
	return d, nil
}

// rowsAround returns at most n operations, centred on index i.
func rowsAround(all []fleet.Operation, i, n int) []fleet.Operation {
	from := max(0, min(i-n/2, len(all)-n))
	return all[from:min(len(all), from+n)]
}

func drawTimeline(op fleet.Operation, all []fleet.Operation, rows []progress.OperationRow, restarts []operation.Restart, now time.Time) timelineData {
	a := axis{page.TimeAxis{From: op.CreatedAt, To: operationEnd(op, now)}}
	a = a.extendedFor(all, now)
	phased := phasedVerb(op, all)
	d := timelineData{Phases: phased.Phases, Ticks: a.Ticks(), HasRestarts: len(restarts) > 0}
	for i, o := range all {
		row := timelineRow{
			ID: o.ID, Name: rowSubject(rows[i]), Kind: page.KindTitle(o.Kind), IsCurrent: o.ID == op.ID, Status: page.Status{Tone: rows[i].Status.Tone, Label: rows[i].Status.Label},
			Started: o.CreatedAt, End: o.FinishedAt, Skipped: condition.DescribeSkippedSteps(o),
		}
		d.HasSkips = d.HasSkips || row.Skipped != ""
		row.Bars, row.Phases = a.bars(o, phased, now)
		if row.IsCurrent {
			for _, r := range restarts {
				row.Restarts = append(row.Restarts, page.FormatPercent(a.PercentAt(r.At)))
			}
		}
		d.Rows = append(d.Rows, row)
	}
	return d
}

// phasedVerb returns the verb whose phases the timeline shows: the first that has any, starting with op's.
func phasedVerb(op fleet.Operation, all []fleet.Operation) verb.Verb {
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

// extendedFor widens the axis to include the other operations, by at most its own length on each side.
func (a axis) extendedFor(all []fleet.Operation, now time.Time) axis {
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
	if unit := out.TickInterval(50); out.To.Equal(now) { // otherwise the part would change every second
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

// bars returns the bar and duration of each phase. An operation of another kind than phased gets one bar.
func (a axis) bars(op fleet.Operation, phased verb.Verb, now time.Time) (bars []timelineBar, took []string) {
	took = make([]string, len(phased.Phases))
	now = a.roundDown(now)
	if op.Kind != phased.Kind {
		phased = verb.Verb{}
	}

	for i, s := range phaseSpans(op, phased, now) {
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

	if len(bars) == 0 && !op.CreatedAt.IsZero() { // still queued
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

func (a axis) roundDown(now time.Time) time.Time {
	if now.After(a.To) {
		return a.To
	}
	return now.Truncate(a.TickInterval(50))
}

type phaseSpan struct{ from, to time.Time }

// phaseSpans returns the start and end of each phase, or one span if v has no phases.
func phaseSpans(op fleet.Operation, v verb.Verb, now time.Time) []phaseSpan {
	out := make([]phaseSpan, max(1, len(v.Phases)))
	phase := 0
	for _, step := range op.Steps {
		phase = max(phase, v.PhaseIndex(step.Name))
		if step.StartedAt.IsZero() {
			continue
		}
		to := step.FinishedAt
		if to.IsZero() {
			to = operationEnd(op, now)
		}
		if out[phase].from.IsZero() || step.StartedAt.Before(out[phase].from) {
			out[phase].from = step.StartedAt
		}
		if to.After(out[phase].to) {
			out[phase].to = to
		}
	}
	return out
}

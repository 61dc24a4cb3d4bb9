package demo

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

var phaseGlyphs = []rune("░▒▓█")

const (
	barWidth        = 50
	maxTimelineRows = 20
)

// formatTimeline draws the operations of all servers on one time axis.
func formatTimeline(operations []client.Operation, desc verb.Verb, start time.Time) string {
	var shown []client.Operation
	end := start
	for _, op := range operations {
		if op.Kind == desc.Kind {
			shown = append(shown, op)
		}
		if op.FinishedAt.After(end) {
			end = op.FinishedAt
		}
	}

	slices.SortFunc(shown, func(a, b client.Operation) int { return cmp.Compare(a.Subject(), b.Subject()) })
	width := 0
	for _, op := range shown {
		width = max(width, len(op.Subject()))
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%-*s  0s%*s\n", width, "", barWidth-2, fmt.Sprintf("%.1fs", end.Sub(start).Seconds()))
	for i, op := range shown {
		if i == maxTimelineRows {
			fmt.Fprintf(&b, "%-*s  … and %d more\n", width, "", len(shown)-maxTimelineRows)
			break
		}
		fmt.Fprintf(&b, "%-*s  %s  %5.1fs\n", width, op.Subject(), formatBar(op, desc, start, end), op.FinishedAt.Sub(op.CreatedAt).Seconds())
	}

	fmt.Fprintf(&b, "%-*s ", width, "")
	for i, p := range desc.Phases {
		fmt.Fprintf(&b, " %c %s ", phaseGlyphs[i], p.Name)
	}
	return b.String() + "\n"
}

// formatBar draws one operation, with a different glyph for each phase.
func formatBar(op client.Operation, desc verb.Verb, start, end time.Time) string {
	cells := []rune(strings.Repeat(" ", barWidth))
	column := func(t time.Time) int {
		return min(barWidth, max(0, int(float64(barWidth)*float64(t.Sub(start))/float64(end.Sub(start)))))
	}
	glyph := ' '
	for _, step := range op.Steps {
		if i := desc.PhaseIndex(step.Name); i >= 0 {
			glyph = phaseGlyphs[i]
		}
		if step.StartedAt.IsZero() {
			continue
		}
		until := step.FinishedAt
		if until.IsZero() {
			until = end
		}
		for i := column(step.StartedAt); i < column(until); i++ {
			cells[i] = glyph
		}
	}
	return string(cells)
}

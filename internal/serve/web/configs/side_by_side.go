package configs

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// diffRow is a row of a side-by-side diff: a common line, an added or removed line, or a changed pair.
type diffRow struct {
	Left, Right     string
	LeftNo, RightNo int // 1-based; 0 if this side has no line
	Same            bool
	Skipped         int // if set, the row stands for this many hidden common lines
}

// sideBySide aligns two texts so that equal lines share a row.
func sideBySide(old, new string) []diffRow {
	a, b := splitLines(old), splitLines(new)
	var out []diffRow
	i, j := 0, 0
	for _, p := range append(linediff.Common(a, b), linediff.Pair{Old: len(a), New: len(b)}) {
		for i < p.Old || j < p.New {
			var l diffRow
			if i < p.Old {
				l.Left, l.LeftNo = a[i], i+1
				i++
			}
			if j < p.New {
				l.Right, l.RightNo = b[j], j+1
				j++
			}
			out = append(out, l)
		}
		if i < len(a) && j < len(b) {
			out = append(out, diffRow{Left: a[i], Right: b[j], LeftNo: i + 1, RightNo: j + 1, Same: true})
			i, j = i+1, j+1
		}
	}
	return out
}

// foldUnchanged collapses long runs of equal lines, keeping a few for context.
func foldUnchanged(lines []diffRow) (out []diffRow) {
	const contextLines = 3
	for i := 0; i < len(lines); {
		end := i
		for end < len(lines) && lines[end].Same {
			end++
		}
		from, to := i+contextLines, end-contextLines
		if i == 0 {
			from = 0
		}
		if end == len(lines) {
			to = end
		}
		if to-from > 1 {
			out = append(append(out, lines[i:from]...), diffRow{Skipped: to - from})
			i = to
		}
		end = min(end+1, len(lines))
		out = append(out, lines[i:end]...)
		i = end
	}
	return out
}

// patchComparison is a side-by-side diff of one patch.
type patchComparison struct {
	Name  string
	Lines []diffRow
}

// diffPatches returns a diff for each patch that differs. oldName is the previous name of the patch that is now called name.
func diffPatches(before, after fleet.Contents, oldName, name string) (all []patchComparison) {
	add := func(name, old, new string) {
		if old != new {
			all = append(all, patchComparison{name, foldUnchanged(sideBySide(old, new))})
		}
	}
	for _, p := range after.Patches {
		previousName := p.Name
		if previousName == name {
			previousName = oldName
		}
		add(p.Name, before.PatchText(previousName), p.Text)
	}
	for _, p := range before.Patches {
		if after.PatchIndex(p.Name) < 0 && p.Name != oldName {
			add(p.Name, p.Text, "")
		}
	}
	return all
}

// splitLines ignores trailing empty lines.
func splitLines(text string) []string {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	return strings.Split(strings.TrimRight(text, "\n"), "\n")
}

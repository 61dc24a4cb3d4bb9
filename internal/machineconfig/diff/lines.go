package diff

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

func sortedKeys(m map[string]any) []string { return slices.Sorted(maps.Keys(m)) }

// Lines compares two texts. It returns the changed lines, marked with + or -, and their context.
func Lines(before, after string) []string { return lineDiff(formatBlock(before), formatBlock(after)) }

// formatMultiline formats a change of a multi-line value: all lines if it was added or removed, otherwise a line diff.
func formatMultiline(before, after any) []string {
	a, b := formatBlock(before), formatBlock(after)
	switch {
	case before == nil:
		return prefixLines("+ ", b)
	case after == nil:
		return prefixLines("- ", a)
	}
	return lineDiff(a, b)
}

func prefixLines(mark string, lines []string) []string {
	out := make([]string, len(lines))
	for i, line := range lines {
		out[i] = mark + line
	}
	return out
}

// formatBlock returns the lines of a string, or of another value as YAML with long strings truncated.
func formatBlock(v any) []string {
	if v == nil {
		return nil
	}
	text, ok := v.(string)
	if !ok {
		out, err := yaml.Marshal(truncateStrings(v))
		if err != nil {
			return []string{formatInline(v)}
		}
		text = string(out)
	}
	lines := splitLines(text)
	for i := range lines {
		lines[i] = sanitizeLine(strings.ReplaceAll(strings.TrimSuffix(lines[i], "\r"), "\t", "    "))
	}
	return lines
}

func splitLines(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

func truncateStrings(v any) any {
	switch v := v.(type) {
	case []any:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = truncateStrings(item)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for key, item := range v {
			out[key] = truncateStrings(item)
		}
		return out
	case string:
		if len(v) > maxInlineWidth && !strings.Contains(v, "\n") {
			return quoteAndTruncate(v)
		}
	}
	return v
}

// lineDiffContext is the number of unchanged lines shown around a change.
const lineDiffContext = 1

// lineDiff returns the changed lines with their context, and … for omitted lines.
func lineDiff(a, b []string) []string {
	all := editScript(a, b)
	keep := make([]bool, len(all))
	for i, line := range all {
		if line[0] == ' ' {
			continue
		}
		for j := max(0, i-lineDiffContext); j <= min(len(all)-1, i+lineDiffContext); j++ {
			keep[j] = true
		}
	}
	var out []string
	for i, line := range all {
		switch {
		case keep[i]:
			out = append(out, line)
		case len(out) == 0 || out[len(out)-1] != "…":
			out = append(out, "…")
		}
	}
	return out
}

// editScript returns all lines of a and b, each marked as unchanged, removed or added.
func editScript(a, b []string) []string {
	start := 0
	for start < len(a) && start < len(b) && a[start] == b[start] {
		start++
	}
	end := 0
	for end < len(a)-start && end < len(b)-start && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}

	x, y := a[start:len(a)-end], b[start:len(b)-end]
	out := prefixLines("  ", a[:start])
	i, j := 0, 0
	var pairs [][2]int
	if len(x)*len(y) <= maxLinePairs {
		pairs = longestCommonSubsequence(len(x), len(y), func(i, j int) bool { return x[i] == y[j] })
	}

	for _, p := range append(pairs, [2]int{len(x), len(y)}) {
		out = append(out, prefixLines("- ", x[i:p[0]])...)
		out = append(out, prefixLines("+ ", y[j:p[1]])...)
		if p[0] < len(x) {
			out = append(out, "  "+x[p[0]])
		}
		i, j = p[0]+1, p[1]+1
	}
	return append(out, prefixLines("  ", a[len(a)-end:])...)
}

// maxLinePairs limits the pairs of lines compared in the search for common lines.
const maxLinePairs = 1_000_000

// unifiedContext is the number of context lines of diff -u.
const unifiedContext = 3

// formatUnified formats the differences like diff -u.
func formatUnified(a, b []string) string {
	all := editScript(a, b)
	var out strings.Builder
	out.WriteString("--- a\n+++ b\n")
	changed := false
	for i, x, y := 0, 0, 0; i < len(all); {
		if all[i][0] == ' ' {
			i, x, y = i+1, x+1, y+1
			continue
		}
		changed = true
		from := max(0, i-unifiedContext)
		to := hunkEnd(all, i)
		x, y = x-(i-from), y-(i-from)
		old, new := 0, 0
		for _, line := range all[from:to] {
			if line[0] != '+' {
				old++
			}
			if line[0] != '-' {
				new++
			}
		}
		fmt.Fprintf(&out, "@@ -%s +%s @@\n", formatHunkRange(x, old), formatHunkRange(y, new))
		for _, line := range all[from:to] {
			out.WriteString(line[:1] + line[2:] + "\n")
		}
		i, x, y = to, x+old, y+new
	}

	if !changed {
		return ""
	}
	return out.String()
}

// hunkEnd returns the end of the hunk whose first change is at i. A hunk ends before a run of unchanged lines longer than twice
// the context.
func hunkEnd(all []string, i int) int {
	last := i
	for j := i; j < len(all) && j-last <= 2*unifiedContext+1; j++ {
		if all[j][0] != ' ' {
			last = j
		}
	}
	return min(len(all), last+1+unifiedContext)
}

func formatHunkRange(start, count int) string {
	if count == 0 {
		return fmt.Sprintf("%d,0", start)
	}
	return fmt.Sprintf("%d,%d", start+1, count)
}

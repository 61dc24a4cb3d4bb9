package diff

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/base/lists"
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
	return lists.Map(lines, func(line string) string { return mark + line })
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
	lines := linediff.Split(text)
	for i := range lines {
		lines[i] = sanitizeLine(strings.ReplaceAll(strings.TrimSuffix(lines[i], "\r"), "\t", "    "))
	}
	return lines
}

func truncateStrings(v any) any {
	switch v := v.(type) {
	case []any:
		return lists.Map(v, truncateStrings)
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
	return lists.Map(linediff.Align(a, b), func(p linediff.Pair) string {
		switch {
		case p.New < 0:
			return "- " + a[p.Old]
		case p.Old < 0:
			return "+ " + b[p.New]
		}
		return "  " + a[p.Old]
	})
}

package fleet

import (
	"fmt"
	"strings"
)

// FormatBytes formats a size in decimal units, as disks are sold: "512 GB", "1.9 TB".
func FormatBytes[N int64 | uint64](n N) string {
	return formatSize(float64(n), 1000, "B", "kB", "MB", "GB", "TB", "PB")
}

// FormatBinaryBytes formats a size in binary units, as for memory: "64 GiB".
func FormatBinaryBytes[N int64 | uint64](n N) string {
	return formatSize(float64(n), 1024, "B", "KiB", "MiB", "GiB", "TiB")
}

func formatSize(size, base float64, units ...string) string {
	for size >= base && len(units) > 1 {
		size, units = size/base, units[1:]
	}
	if size >= 100 {
		return fmt.Sprintf("%.0f %s", size, units[0])
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0") + " " + units[0]
}

// FormatCount returns n followed by noun, with a plural s unless n is 1.
func FormatCount(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, Plural(n, noun, noun+"s"))
}

// Plural returns one if n is 1, and several otherwise.
func Plural(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// JoinAnd returns "a, b and c".
func JoinAnd(words []string) string { return joinWords(words, " and ") }

// JoinOr returns "a, b or c".
func JoinOr(words []string) string { return joinWords(words, " or ") }

func joinWords(words []string, conjunction string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + conjunction + words[last]
	}
	return strings.Join(words, "")
}

// JoinTruncated joins the first limit names and counts the rest: "a, b and 3 more".
func JoinTruncated(names []string, limit int) string {
	if len(names) <= limit+1 { // one more name is no longer than "and 1 more"
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}

// JoinFieldPath appends name to a dotted path, which may be empty.
func JoinFieldPath(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// SplitList splits text at each of the characters in separators. It trims the items and drops empty ones.
func SplitList(text, separators string) (items []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// ShellQuote quotes word for a POSIX shell.
func ShellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

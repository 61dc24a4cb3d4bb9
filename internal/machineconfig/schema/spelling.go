package schema

import "strings"

// closestName returns the name that differs from word only in case or in a few characters, or "".
func closestName(word string, names []string) string {
	best, found := len(word)/3+1, ""
	for _, name := range names {
		if strings.EqualFold(word, name) {
			return name
		}
		if d := editDistance(strings.ToLower(word), strings.ToLower(name), best); d < best || d == best && found == "" && d <= len(word)/3 {
			best, found = d, name
		}
	}
	return found
}

// editDistance counts the insertions, deletions, substitutions and swaps that turn a into b. It may return limit+1 if the
// distance exceeds limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) > limit || len(b)-len(a) > limit || len(a) > 100 {
		return limit + 1
	}
	var prevRow []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next[j+1] = min(next[j]+1, row[j+1]+1, row[j]+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], prevRow[j-1]+1)
			}
		}
		prevRow, row = row, next
	}

	return row[len(b)]
}

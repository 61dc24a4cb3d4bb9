package fleet

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// SimilarWords returns up to three known words that word may be a misspelling of, closest first. A candidate differs in a few
// letters or contains word.
func SimilarWords(word string, known []string) []string {
	type near struct {
		word     string
		distance int
	}
	var all []near
	lower := strings.ToLower(word)
	for _, k := range known {
		d := EditDistance(lower, strings.ToLower(k))
		switch {
		case k == word:
		case d <= max(1, len(word)/3):
			all = append(all, near{k, d})
		case len(word) >= 3 && strings.Contains(strings.ToLower(k), lower):
			all = append(all, near{k, len(word) + d})
		}
	}

	slices.SortStableFunc(all, func(a, b near) int { return cmp.Compare(a.distance, b.distance) })
	var words []string
	for _, n := range all[:min(len(all), 3)] {
		if all[0].distance < len(word) && n.distance < len(word) && n.distance > all[0].distance+1 {
			continue // another word is much closer
		}
		words = append(words, n.word)
	}
	return words
}

// SimilarServerNames returns up to three names of servers or their nodes that ref may be a misspelling of, closest first. It
// compares names without their domains: worker-1 is closer to worker-1.example.com than to worker-2.
func SimilarServerNames(ref string, servers []Server) []string {
	label := func(name string) string {
		first, _, _ := strings.Cut(strings.ToLower(name), ".")
		return first
	}
	byLabel := map[string][]string{}
	for i := range servers {
		s := &servers[i]
		node, server := label(s.Hostname()), label(s.Name)
		byLabel[node] = append(byLabel[node], s.Hostname())
		if server != node {
			byLabel[server] = append(byLabel[server], s.Name)
		}
	}

	labels := []string{label(ref)}
	if byLabel[label(ref)] == nil {
		labels = SimilarWords(label(ref), slices.Sorted(maps.Keys(byLabel)))
	}
	var near []string
	for _, l := range labels {
		near = append(near, slices.Compact(slices.Sorted(slices.Values(byLabel[l])))...)
	}
	return near[:min(len(near), 3)]
}

// EditDistance counts the insertions, deletions, substitutions and adjacent swaps that turn a into b.
func EditDistance(a, b string) int {
	before, last := []int(nil), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			replaced := last[j]
			if a[i] != b[j] {
				replaced++
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, replaced)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}

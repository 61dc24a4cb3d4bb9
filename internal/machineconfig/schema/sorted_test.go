package schema_test

import (
	"iter"
	"maps"
	"slices"
)

// sortedEntries iterates in key order, so that a seed reproduces the same test.
func sortedEntries[V any](m map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if !yield(k, m[k]) {
				return
			}
		}
	}
}

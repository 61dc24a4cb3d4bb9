// Package lists has the generic functions on slices that the standard library lacks. None modifies its arguments.
package lists

import "slices"

// Map returns f of each item. The result is never nil, so it encodes as a JSON array.
func Map[T, U any](items []T, f func(T) U) []U {
	out := make([]U, len(items))
	for i, item := range items {
		out[i] = f(item)
	}
	return out
}

// Filter returns the items that match, or nil.
func Filter[T any](items []T, match func(T) bool) (out []T) {
	for _, item := range items {
		if match(item) {
			out = append(out, item)
		}
	}
	return out
}

// GroupBy splits items into groups with the same key, in the order of their first items.
func GroupBy[T any](items []T, key func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		k := key(item)
		if _, ok := index[k]; !ok {
			index[k] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}

// KeyBy indexes items by key. If keys repeat, the last item wins.
func KeyBy[T any](items []T, key func(T) string) map[string]T {
	byKey := make(map[string]T, len(items))
	for _, item := range items {
		byKey[key(item)] = item
	}
	return byKey
}

// Union returns a, followed by the items of b that are not yet included.
func Union[T comparable](a, b []T) []T {
	all := slices.Clone(a)
	for _, item := range b {
		if !slices.Contains(all, item) {
			all = append(all, item)
		}
	}
	return all
}

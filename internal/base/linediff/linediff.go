// Package linediff compares texts line by line, in bounded time and memory.
//
// It uses go-udiff only for formatting. That library's search gives up after 100 changed lines, which would attribute
// untouched lines of a patch to the wrong revision.
package linediff

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"
)

// maxPairs limits the pairs of lines that are compared.
const maxPairs = 4 << 20

// Pair holds the indexes of a line in the old and the new text, or -1 where it is absent.
type Pair struct{ Old, New int }

// Split splits text into lines. A final newline does not start another line.
func Split(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// Common returns the unchanged lines. If thousands of lines lie between the first and the last change, they all count as changed.
func Common(a, b []string) (pairs []Pair) {
	prefix, suffix, shorter := 0, 0, min(len(a), len(b))
	for ; prefix < shorter && a[prefix] == b[prefix]; prefix++ {
		pairs = append(pairs, Pair{prefix, prefix})
	}
	for prefix+suffix < shorter && a[len(a)-1-suffix] == b[len(b)-1-suffix] {
		suffix++
	}

	if x, y := a[prefix:len(a)-suffix], b[prefix:len(b)-suffix]; len(x)*len(y) <= maxPairs {
		for _, p := range LongestCommonSubsequence(len(x), len(y), func(i, j int) bool { return x[i] == y[j] }) {
			pairs = append(pairs, Pair{prefix + p.Old, prefix + p.New})
		}
	}

	for ; suffix > 0; suffix-- {
		pairs = append(pairs, Pair{len(a) - suffix, len(b) - suffix})
	}
	return pairs
}

// Align returns all lines of a and b in order. Removed lines precede their replacements.
func Align(a, b []string) (pairs []Pair) {
	i, j := 0, 0
	for _, next := range append(Common(a, b), Pair{len(a), len(b)}) {
		for ; i < next.Old; i++ {
			pairs = append(pairs, Pair{i, -1})
		}
		for ; j < next.New; j++ {
			pairs = append(pairs, Pair{-1, j})
		}
		pairs = append(pairs, next)
		i, j = i+1, j+1
	}
	return pairs[:len(pairs)-1] // without the end marker
}

// Unified compares two texts like diff -u. Each must be empty or end with a newline. The result is "" if they are equal.
func Unified(before, after string) (string, error) {
	a, b := Split(before), Split(after)
	var edits []udiff.Edit
	offset, i, j := 0, 0, 0
	for _, next := range append(Common(a, b), Pair{len(a), len(b)}) {
		removed, added := join(a[i:next.Old]), join(b[j:next.New])
		if removed != added {
			edits = append(edits, udiff.Edit{Start: offset, End: offset + len(removed), New: added})
		}
		if next.Old < len(a) {
			offset += len(removed) + len(a[next.Old]) + len("\n")
		}
		i, j = next.Old+1, next.New+1
	}
	return udiff.ToUnified("a", "b", before, edits, udiff.DefaultContextLines)
}

// join is the inverse of Split.
func join(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

// LongestCommonSubsequence returns the matching index pairs of two sequences of n and m elements.
// The caller must limit n*m, to which time and memory are proportional.
func LongestCommonSubsequence(n, m int, same func(i, j int) bool) []Pair {
	eq := make([]bool, n*m)
	length := make([]int32, (n+1)*(m+1))
	for i := n - 1; i >= 0; i-- {
		for j := m - 1; j >= 0; j-- {
			cell := i*(m+1) + j
			if same(i, j) {
				eq[i*m+j], length[cell] = true, length[cell+m+2]+1
				continue
			}
			length[cell] = max(length[cell+1], length[cell+m+1])
		}
	}

	var out []Pair
	for i, j := 0, 0; i < n && j < m; {
		switch {
		case eq[i*m+j]:
			out = append(out, Pair{i, j})
			i, j = i+1, j+1
		case length[(i+1)*(m+1)+j] >= length[i*(m+1)+j+1]:
			i++
		default:
			j++
		}
	}

	return out
}

package patches

import "strings"

// linePair is one entry of a line diff: the line's index in the old and in the new text, or -1 where it is absent.
type linePair struct{ a, b int }

// alignLines returns a line diff of a and b. It is minimal unless the texts have thousands of differing lines.
func alignLines(a, b []string) []linePair {
	var out []linePair
	start := 0
	for start < len(a) && start < len(b) && a[start] == b[start] {
		out = append(out, linePair{start, start})
		start++
	}
	end := 0
	for end < len(a)-start && end < len(b)-start && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	out = append(out, alignMiddle(a[start:len(a)-end], b[start:len(b)-end], start)...)
	for i := end; i > 0; i-- {
		out = append(out, linePair{len(a) - i, len(b) - i})
	}
	return out
}

// alignMiddle aligns the lines between the common prefix and suffix. It adds offset to all indexes.
func alignMiddle(a, b []string, offset int) []linePair {
	const maxTableSize = 4 << 20 // maximum size of the table
	var out []linePair
	i, j := 0, 0
	if (len(a)+1)*(len(b)+1) <= maxTableSize {
		common := lcsTable(a, b)
		for i < len(a) && j < len(b) {
			switch {
			case a[i] == b[j]:
				out = append(out, linePair{i + offset, j + offset})
				i, j = i+1, j+1
			case common[i+1][j] >= common[i][j+1]:
				out = append(out, linePair{i + offset, -1})
				i++
			default:
				out = append(out, linePair{-1, j + offset})
				j++
			}
		}
	}

	for ; i < len(a); i++ {
		out = append(out, linePair{i + offset, -1})
	}
	for ; j < len(b); j++ {
		out = append(out, linePair{-1, j + offset})
	}
	return out
}

// lcsTable returns the length of the longest common subsequence of a[i:] and b[j:] for all i and j.
func lcsTable(a, b []string) [][]int32 {
	table := make([][]int32, len(a)+1)
	for i := range table {
		table[i] = make([]int32, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				table[i][j] = table[i+1][j+1] + 1
			} else {
				table[i][j] = max(table[i+1][j], table[i][j+1])
			}
		}
	}
	return table
}

// splitLines splits text into lines. A final newline does not start another line.
func splitLines(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

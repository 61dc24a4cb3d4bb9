package linediff

import (
	"fmt"
	"slices"
	"testing"
)

func numbered(prefix string, n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprint(prefix, i))
	}
	return lines
}

func TestCommonLinesAreFoundWithinTheLimit(t *testing.T) {
	small, huge, added := numbered("a", 500), numbered("a", 100_000), numbered("b", 60)
	for _, tc := range []struct {
		why  string
		a, b []string
		want int
	}{
		{"many additions at both ends", small, slices.Concat(added, small, added), len(small)},
		{"one change in a huge text", huge, slices.Concat(huge[:50_000], added, huge[50_000:]), len(huge)},
		{"distant changes in a huge text", huge, slices.Concat(huge[:3], added, huge[3:], added), 3},
	} {
		if got := len(Common(tc.a, tc.b)); got != tc.want {
			t.Errorf("%s: %d common lines, want %d", tc.why, got, tc.want)
		}
	}
}

func TestUnifiedMatchesDiff(t *testing.T) {
	const want = "--- a\n+++ b\n@@ -2,5 +2,6 @@\n 2\n 3\n 4\n-5\n+five\n 6\n+7\n"
	if got, err := Unified("1\n2\n3\n4\n5\n6\n", "1\n2\n3\n4\nfive\n6\n7\n"); got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

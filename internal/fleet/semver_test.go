package fleet

import "testing"

func TestVersionsCompareByNumber(t *testing.T) {
	for _, tc := range []struct {
		why, a, b string
		older     bool
		minors    int
	}{
		{"not as text", "v1.9.3", "1.11", true, -1},
		{"a patch release", "v1.14.0", "v1.14.1", true, 0},
		{"a pre-release belongs to its minor version", "v1.14.0-alpha.1", "v1.14", true, 0},
		{"a custom build still has a minor version", "v1.14.0_custom", "v1.13.0", false, 1},
		{"a major version has none", "v1", "v1.13.0", true, 0},
		{"an unknown version is not old", "", "v1.13.0", false, 0},
	} {
		if older, minors := IsOlder(tc.a, tc.b), CompareMinors(tc.a, tc.b); older != tc.older || minors != tc.minors {
			t.Errorf("%s: IsOlder, CompareMinors = %t, %d; want %t, %d", tc.why, older, minors, tc.older, tc.minors)
		}
	}
}

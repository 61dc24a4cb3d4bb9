package schema

import (
	"strconv"
	"strings"
)

// versionOrdinal returns minor*1000+patch, or false if version is not a Talos 1.x version. A version without a patch number
// sorts last in its minor.
func versionOrdinal(version string) (int, bool) {
	version, _, _ = strings.Cut(strings.TrimPrefix(strings.TrimSpace(version), "v"), "-")
	version, _, _ = strings.Cut(version, "+")
	parts := strings.Split(version, ".")
	if len(parts) < 2 || len(parts) > 3 || parts[0] != "1" {
		return 0, false
	}
	minor, err := strconv.Atoi(parts[1])
	if err != nil || minor < 0 || minor > 9999 {
		return 0, false
	}
	if len(parts) == 2 {
		return minor*1000 + 999, true
	}
	patch, err := strconv.Atoi(parts[2])
	return minor*1000 + min(patch, 999), err == nil && patch >= 0
}

// findRelease returns the newest release in the table that is not newer than version, but at least the first of its minor. A
// patch release missing from the table decodes like its neighbours. An invalid version maps to the newest release.
func (t *table) findRelease(version string) release {
	want, ok := versionOrdinal(version)
	if !ok {
		return release(len(t.releases) - 1)
	}
	found := 0
	for i, r := range t.releases {
		n, _ := versionOrdinal(r)
		if n <= want || n/1000 == want/1000 && n/1000 > t.minor(release(found)) {
			found = i
		}
	}
	return release(found)
}

func (t *table) minor(r release) int {
	n, _ := versionOrdinal(t.releases[r])
	return n / 1000
}

// formatRelease returns v1.12 for the first release of a minor, and the full version, such as v1.12.9, otherwise.
func (t *table) formatRelease(r release) string {
	if r == 0 || t.minor(r-1) != t.minor(r) {
		return t.formatMinor(r)
	}
	return t.releases[r]
}

func (t *table) formatMinor(r release) string { return "v1." + strconv.Itoa(t.minor(r)) }

package fleet

import (
	"fmt"
	"strings"

	"github.com/blang/semver/v4"
)

// Version is a parsed version of Talos, Kubernetes or etcd. Records store versions as text.
type Version semver.Version

// ParseVersion parses a version. The leading v and trailing zeros are optional. On error, it returns the zero Version.
func ParseVersion(text string) (Version, error) {
	v, err := semver.ParseTolerant(text)
	return Version(v), err
}

// String returns v as nodes and image tags spell it: "v1.14.1".
func (v Version) String() string { return "v" + semver.Version(v).String() }

// Compare returns -1 if v is older than w, 1 if it is newer, and otherwise 0.
func (v Version) Compare(w Version) int { return semver.Version(v).Compare(semver.Version(w)) }

// Before reports whether v is older than w.
func (v Version) Before(w Version) bool { return v.Compare(w) < 0 }

// IsZero reports whether v is the zero Version.
func (v Version) IsZero() bool { return v.Compare(Version{}) == 0 }

// IsStable reports whether v is not a pre-release.
func (v Version) IsStable() bool { return len(v.Pre) == 0 }

// Release returns v without its pre-release and build parts.
func (v Version) Release() Version { return Version{Major: v.Major, Minor: v.Minor, Patch: v.Patch} }

// FirstOfMinor returns the first release of v's minor version.
func (v Version) FirstOfMinor() Version { return Version{Major: v.Major, Minor: v.Minor} }

// In reports whether v is in r.
func (v Version) In(r semver.Range) bool { return r(semver.Version(v)) }

// NormalizeVersion returns a full version with a leading v, as nodes and image tags spell it. Other text is only trimmed.
func NormalizeVersion(version string) string {
	version = strings.TrimSpace(version)
	if v, err := semver.Parse(strings.TrimPrefix(version, "v")); err == nil {
		return Version(v).String()
	}
	return version
}

// ReleaseTag is like NormalizeVersion, but completes a minor version to its first release: v1.14 becomes v1.14.0.
func ReleaseTag(version string) string {
	if v, err := ParseVersion(version); err == nil && strings.Count(version, ".") < 2 {
		return v.String()
	}
	return NormalizeVersion(version)
}

// IsOlder reports whether version a is older than b, including the patch level. It returns false if either is invalid.
func IsOlder(a, b string) bool {
	x, errA := ParseVersion(a)
	y, errB := ParseVersion(b)
	return errA == nil && errB == nil && x.Before(y)
}

// CompareMinors compares the minor versions of a and b. It returns 0 if either has none.
func CompareMinors(a, b string) int {
	x, okA := ParseMinor(a)
	y, okB := ParseMinor(b)
	if !okA || !okB {
		return 0
	}
	return x.Compare(y)
}

// IsNewerMinor reports whether a has a newer minor version than b. It returns false if either has none.
func IsNewerMinor(a, b string) bool { return CompareMinors(a, b) > 0 }

// SameMinor reports whether two full versions, such as v1.37.0, differ only after their second dot.
func SameMinor(a, b string) bool {
	areFull := TrimPatch(a) != a && TrimPatch(b) != b
	return areFull && TrimPatch(a) == TrimPatch(b)
}

// ParseMinor returns the first release of a minor version. Like Talos' version contracts, it ignores what follows the second dot.
func ParseMinor(version string) (_ Version, ok bool) {
	v, err := ParseVersion(TrimPatch(version))
	return v, err == nil && strings.Contains(version, ".")
}

// TrimPatch returns "v1.14" for "v1.14.1".
func TrimPatch(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

// Minor returns 36 for v1.36.3, or 0 if the version is invalid.
func Minor(version string) int {
	v, _ := ParseVersion(version)
	return int(v.Minor)
}

// FormatMinor returns "v1.14" for 14.
func FormatMinor(minor int) string { return fmt.Sprintf("v1.%d", minor) }

package extension

import (
	"fmt"

	"github.com/blang/semver/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// targetVersions are the Talos versions that an extension must work on.
type targetVersions struct {
	oldest   fleet.Version // zero if unspecified
	explicit bool          // set by the caller, not derived from the manifest
}

// describeIfOlder names the oldest target version for a message if it is older than the given version. Otherwise it returns "".
func (v targetVersions) describeIfOlder(version string) string {
	if v.oldest.IsZero() || !fleet.IsOlder(v.oldest.String(), version) {
		return ""
	}
	if v.explicit {
		return fmt.Sprintf("Talos %s", v.oldest)
	}
	return fmt.Sprintf("Talos %s, which the manifest allows,", v.oldest)
}

// knownMinors returns the first release of each known Talos minor version, oldest first.
func knownMinors() []fleet.Version {
	var all []fleet.Version
	for minor := uint64(6); minor <= 14; minor++ {
		all = append(all, fleet.Version{Major: 1, Minor: minor})
	}
	return all
}

// parseTalosVersion parses a version with or without the leading v.
func parseTalosVersion(text string) (fleet.Version, error) {
	v, err := fleet.ParseVersion(text)
	if err != nil {
		return v, fleet.Errorf(fleet.Invalid, "%q is not a Talos version", text).WithHint("use a version like v1.14.1")
	}
	return v, nil
}

// oldestMinorInRange returns the oldest known minor version in r, or the zero version.
func oldestMinorInRange(r semver.Range) fleet.Version {
	for _, v := range knownMinors() {
		if v.In(r) {
			return v
		}
	}
	return fleet.Version{}
}

// pathChange is an allowed path that Talos added in version since. oldPath is its name before Talos merged / into /usr, if it
// had one (machinery extensions/extensions.go of v1.9.6, v1.10.0, v1.12.0, v1.13.0).
type pathChange struct{ path, since, oldPath string }

func pathChanges() []pathChange {
	return []pathChange{
		{"/usr/lib/firmware", "1.10.0", "/lib/firmware"},
		{"/usr/lib/modules", "1.10.0", "/lib/modules"},
		{"/usr/lib/ld-linux-x86-64.so.2", "1.10.0", "/lib64/ld-linux-x86-64.so.2"},
		{"/usr/lib/ld-linux-aarch64.so.1", "1.12.0", ""},
		{"/usr/bin/ldconfig", "1.10.0", "/sbin/ldconfig"},
		{"/usr/lib/udev/rules.d", "1.9.0", "/usr/etc/udev/rules.d"},
		{"/etc/ld.so.conf", "1.13.0", ""},
		{"/etc/ld.so.cache", "1.13.0", ""},
		{"/usr/bin/nv", "1.13.0", ""},
	}
}

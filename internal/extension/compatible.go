package extension

import (
	"fmt"
	"slices"

	"github.com/blang/semver/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CheckTalos returns a Refused error unless an extension fits a Talos version, by its manifest and by its files. As in Talos'
// imager, a pre-release counts as its release: v1.15.0-alpha.1 is outside of "< v1.15.0" (machinery extensions/validate.go).
func CheckTalos(e fleet.Extension, talosVersion string) error {
	v, err := parseTalosVersion(talosVersion)
	if err != nil {
		return err
	}
	release := releaseOf(v)

	if e.TalosVersions != "" {
		inRange, err := parseVersionRange(e.TalosVersions)
		if err != nil || !inRange(release) {
			return fleet.Errorf(fleet.Refused, "extension %s %s is for Talos %q, not for v%s", e.Name, e.Version, e.TalosVersions, v).
				WithHint("if it works there, widen metadata.compatibility.talos.version in its %s and install it again", ManifestFile)
		}
	}
	if oldest, err := semver.ParseTolerant(e.MinTalos); err == nil && release.LT(oldest) {
		return fleet.Errorf(fleet.Refused, "extension %s %s needs Talos %s or later, not v%s, because of %s", e.Name, e.Version, e.MinTalos, v, e.MinTalosReason).
			WithHint("use a newer Talos, or install a version of the extension without that")
	}
	return nil
}

// releaseOf drops the pre-release and build parts of a version.
func releaseOf(v semver.Version) semver.Version {
	return semver.Version{Major: v.Major, Minor: v.Minor, Patch: v.Patch}
}

// minTalos returns the oldest Talos version that accepts the extension's paths and services, and the file or field that the
// version before it rejects. Both are "" if all known versions accept them.
func (e *Extension) minTalos() (version, reason string) {
	for _, v := range slices.Backward(knownMinors()) {
		talos := targetVersions{v, true}
		for _, p := range append(e.checkPaths(talos, LintOptions{}), e.checkServices(talos)...) {
			if p.Warning {
				continue
			}
			if reason = p.File; p.Field != "" {
				reason = p.Field + " in " + p.File
			}
			return fmt.Sprintf("v%d.%d.0", v.Major, v.Minor+1), reason
		}
	}
	return "", ""
}

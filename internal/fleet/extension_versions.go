package fleet

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/blang/semver/v4"
)

var versionPrefix = regexp.MustCompile(`v(\d)`)

// ParseVersionRange parses a manifest's version range as Talos does, ignoring a v before a digit (machinery extensions/validate.go).
func ParseVersionRange(text string) (semver.Range, error) {
	return semver.ParseRange(versionPrefix.ReplaceAllString(text, "$1"))
}

// TalosConflict returns why the extension does not fit a Talos version, as a phrase that follows its name, or "" if it fits. As in
// Talos' imager, a pre-release counts as its release.
func (e Extension) TalosConflict(version string) string {
	v, err := ParseVersion(version)
	if err != nil {
		return fmt.Sprintf("cannot be checked against Talos %q", version)
	}
	v = v.Release()

	if supported, err := ParseVersionRange(e.TalosVersions); e.TalosVersions != "" && (err != nil || !v.In(supported)) {
		return "is for Talos " + e.TalosVersions
	}
	if oldest, err := ParseVersion(e.MinTalos); err == nil && v.Before(oldest) {
		return fmt.Sprintf("requires Talos %s or later, because of %s", oldest, e.MinTalosReason)
	}
	return ""
}

// TalosConflict returns why one of the extensions does not fit a Talos version, or "" if all fit.
func TalosConflict(all []Extension, version string) string {
	for _, e := range all {
		if why := e.TalosConflict(version); why != "" {
			return "extension " + e.Name + " " + why
		}
	}
	return ""
}

// ExtensionIDs returns the IDs of the extensions, sorted.
func ExtensionIDs(all []Extension) (ids []string) {
	for _, e := range all {
		ids = append(ids, e.ID())
	}
	slices.Sort(ids)
	return ids
}

package machineconfig

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

var minorVersion = regexp.MustCompile(`^v?\d+\.\d+$`)

// IsMinor reports whether version lacks a patch number, like v1.14 or 1.36.
func IsMinor(version string) bool { return minorVersion.MatchString(strings.TrimSpace(version)) }

// NewestRelease returns the newest of releases that belongs to a minor version, or else its first release. Any other version is
// only normalized.
func NewestRelease(version string, releases ...string) string {
	if !IsMinor(version) {
		return fleet.NormalizeVersion(version)
	}
	newest := fleet.ReleaseTag(version)
	prefix := strings.TrimSuffix(newest, "0")
	for _, r := range releases {
		if strings.HasPrefix(r, prefix) && fleet.IsOlder(newest, r) {
			newest = r
		}
	}
	return newest
}

// TalosRelease resolves a minor version to its newest Talos release in the built-in list or in inUse. The list may be out of
// date, so a manager asks the image factory first.
func TalosRelease(version string, inUse ...string) string {
	if !IsMinor(version) { // do not load the table
		return fleet.NormalizeVersion(version)
	}
	return NewestRelease(version, append(schema.Releases(), inUse...)...)
}

// KubernetesRelease resolves a minor version to its newest Kubernetes release among the Talos defaults and inUse.
func KubernetesRelease(version string, inUse ...string) string {
	return NewestRelease(version, append(DefaultKubernetesVersions(), inUse...)...)
}

package machineconfig

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

var minorVersion = regexp.MustCompile(`^v?\d+\.\d+$`)

// IsMinor reports whether version lacks a patch number, like v1.14 or 1.36.
func IsMinor(version string) bool { return minorVersion.MatchString(strings.TrimSpace(version)) }

// NewestRelease returns the newest of releases that belongs to a minor version, or else its first release. Any other version is
// only normalized.
func NewestRelease(version string, releases ...string) string {
	if !IsMinor(version) {
		return NormalizeVersion(version)
	}
	newest := ReleaseTag(version)
	prefix := strings.TrimSuffix(newest, "0")
	for _, r := range releases {
		if strings.HasPrefix(r, prefix) && IsOlder(newest, r) {
			newest = r
		}
	}
	return newest
}

// TalosRelease is NewestRelease for the Talos releases that this program knows, and those that are in use. A manager asks the
// image factory instead, which may know later ones.
func TalosRelease(version string, inUse ...string) string {
	if !IsMinor(version) { // do not load the table
		return NormalizeVersion(version)
	}
	return NewestRelease(version, append(schema.Releases(), inUse...)...)
}

// KubernetesRelease is NewestRelease for the Kubernetes releases that Talos ships, and those that are in use.
func KubernetesRelease(version string, inUse ...string) string {
	return NewestRelease(version, append(DefaultKubernetesVersions(), inUse...)...)
}

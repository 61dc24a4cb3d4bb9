package machineconfig

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SplitImageVersion splits an image reference into its name and its tag. The tag is "" unless it is a version.
func SplitImageVersion(image string) (name, version string) {
	name, _, _ = strings.Cut(image, "@")
	i := strings.LastIndex(name, ":")
	if i <= strings.LastIndex(name, "/") { // no colon, or only the one before a port
		return name, ""
	}
	if name, version = name[:i], name[i+1:]; !fleet.IsOlder("v0.0.1", version) {
		version = ""
	}
	return name, version
}

package recipe

import (
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// oldestMinor is the oldest Talos 1.x version that this program supports.
const oldestMinor = 6

// VersionRange is an inclusive range of Talos minor versions, written like 1.8. An empty bound is open.
type VersionRange struct {
	Since string `json:"since,omitempty" yaml:"since"`
	Until string `json:"until,omitempty" yaml:"until"`
}

func (r VersionRange) containsMinor(minor int) bool {
	return (r.Since == "" || minor >= fleet.Minor(r.Since)) && (r.Until == "" || minor <= fleet.Minor(r.Until))
}

// Contains reports whether a Talos version such as v1.14.1 is in the range. It returns false for an invalid version.
func (r VersionRange) Contains(version string) bool {
	minor, err := parseMinor(version)
	return err == nil && r.containsMinor(minor)
}

// String returns the range in words, such as "Talos 1.8 to 1.13".
func (r VersionRange) String() string {
	switch {
	case r.Since != "" && r.Until != "":
		return fmt.Sprintf("Talos %s to %s", r.Since, r.Until)
	case r.Since != "":
		return fmt.Sprintf("Talos %s and newer", r.Since)
	case r.Until != "":
		return fmt.Sprintf("Talos up to %s", r.Until)
	}
	return "all Talos versions"
}

func (r VersionRange) validate() error {
	for _, bound := range []string{r.Since, r.Until} {
		if bound == "" {
			continue
		}
		if _, err := parseMinor(bound); err != nil {
			return err
		}
	}
	return nil
}

// parseMinor returns 14 for v1.14.1, v1.14 and 1.14.
func parseMinor(version string) (int, error) {
	if v, ok := fleet.ParseMinor(version); ok && v.Major == 1 && int(v.Minor) >= oldestMinor {
		return int(v.Minor), nil
	}
	return 0, fleet.Errorf(fleet.Invalid, "recipes do not support Talos version %q", version).
		WithHint("use a version like v1.14.1; the oldest supported is 1.%d", oldestMinor)
}

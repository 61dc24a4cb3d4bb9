package extension

import (
	"fmt"
	"slices"
)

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

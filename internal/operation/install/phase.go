package install

import "github.com/talos-manager/talos-manager/internal/fleet/verb"

// Phases returns the names of an install's phases, in order.
func Phases() []string {
	all := verb.InstallPhases()
	names := make([]string, len(all))
	for i, p := range all {
		names[i] = p.Name
	}
	return names
}

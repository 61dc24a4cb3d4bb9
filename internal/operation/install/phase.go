package install

import (
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Phases returns the names of an install's phases, in order.
func Phases() []string {
	all := verb.InstallPhases()
	return lists.Map(all, func(p verb.Phase) string { return p.Name })
}

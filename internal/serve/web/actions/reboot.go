package actions

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// bulkReboot reboots nodes at the same time. Causes lead here, for nodes that are broken already.
func (s *Site) bulkReboot() bulkAction {
	const hard = "hard"
	b := s.bulkVerb(verb.Reboot, nil, hard)
	b.button, b.donePrefix = "Reboot %s", "Rebooting "
	b.summary = "Workers reboot in parallel, and control planes one at a time. No data on their disks is lost."
	b.inputs = func(r *http.Request) ([]input, error) {
		f := page.Field{Form: bulkForm, Name: hard, Label: "Hard reset", Hint: "The provider resets them without draining.", Value: b.request(r).values[hard]}
		return []input{{Kind: checkInput, Field: f}}, nil
	}
	b.describe = func(v fleet.Server, row *planRow) {
		switch {
		case v.IsLost():
			row.Skipped = lostServerReason
		case !v.IsNode():
			row.Skipped = "it is not a node"
		}
	}
	return b
}

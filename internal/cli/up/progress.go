package up

import (
	"cmp"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// longWait is how long an install may go without a line before up says what it waits for.
const longWait = 3 * time.Minute

// installSummary reduces installs to one line for each phase and each long wait. Its keys are IDs of operations.
type installSummary map[string]shownProgress

type shownProgress struct {
	phase, wait string
	at          time.Time // of the last line, or the end of the wait that it announced
}

// nextLine returns what is new about an install, or "".
func (s installSummary) nextLine(o client.Operation) string {
	shown, known := s[o.ID]
	if phase := describeInstallPhase(o); !known || o.State == client.Asking || phase != "" && phase != shown.phase {
		s[o.ID] = shownProgress{phase: phase, at: o.UpdatedAt}
		if phase != shown.phase {
			return phase
		}
		return ""
	}

	wait, until := cmp.Or(o.WaitingFor, "another attempt: "+o.Error), o.UpdatedAt
	if o.WaitUntil.After(until) {
		until = o.WaitUntil
	}
	if o.State != client.Waiting || wait == shown.wait || until.Sub(shown.at) < longWait {
		return ""
	}
	s[o.ID] = shownProgress{phase: shown.phase, wait: wait, at: until}
	return "waiting for " + wait
}

// describeInstallPhase returns "" for steps that only check or choose.
func describeInstallPhase(o client.Operation) string {
	switch {
	case o.Kind == verb.Order.Kind: // each order has its own lines
		return ""
	case o.State == client.Succeeded:
		return cmp.Or(o.Outcome, "Ready")
	case o.Final():
		return o.State // the reason follows when all installs have ended
	case o.Step == "choose the disk": // it may ask, and has written nothing
		return ""
	}

	for _, p := range verb.InstallPhases() {
		if slices.Contains(p.Steps, o.Step) {
			return map[string]string{
				verb.PhaseRescue: "restarting into the rescue system", verb.PhaseWrite: "writing Talos", verb.PhaseBoot: "booting Talos",
				verb.PhaseNode: "joining Kubernetes", verb.PhaseJoin: "joining Kubernetes",
			}[p.Name]
		}
	}
	return ""
}

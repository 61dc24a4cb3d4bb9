package actions

import "github.com/talos-manager/talos-manager/internal/fleet/verb"

func (s *Site) bulkUncordon() bulkAction {
	b := s.bulkVerb(verb.Uncordon, nil)
	b.summary, b.donePrefix = "The nodes take new pods again. Pods that left them do not come back by themselves.", "Uncordoning "
	return b
}

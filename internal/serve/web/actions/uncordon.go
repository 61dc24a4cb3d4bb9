package actions

import "github.com/talos-manager/talos-manager/internal/fleet/verb"

func (s *Site) bulkUncordon() bulkAction {
	b := s.bulkVerb(verb.Uncordon, nil)
	b.summary, b.donePrefix = "The nodes become schedulable again. Evicted pods do not move back automatically.", "Uncordoning "
	return b
}

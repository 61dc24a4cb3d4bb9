package actions

import (
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// bulkApply applies the saved settings to nodes.
func (s *Site) bulkApply() bulkAction {
	b := s.bulkVerb(verb.Apply, nil)
	b.summary, b.donePrefix = "Applies the saved machine config. A node that needs a reboot is drained first.", "Applying the machine config to "
	b.inputs = func(r *http.Request) (all []input, err error) {
		for _, o := range verb.Apply.OptionList() {
			if !o.Main {
				continue
			}
			// A trial and a reboot that no change needs are for one node at a time.
			choices := slices.DeleteFunc(enumChoices(o), func(c page.Choice) bool { return c.Value == verb.ApplyTry || c.Value == verb.ApplyReboot })
			all = append(all, newInput(bulkForm, o, readOptions(verb.Apply, formValues(r))[o.Name], choices))
		}
		return all, nil
	}
	return b
}

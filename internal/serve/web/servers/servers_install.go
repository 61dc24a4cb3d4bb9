package servers

import (
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// RedirectToWizard opens the install wizard for the selected servers, or for all that match the filter.
func (s *Site) RedirectToWizard(w http.ResponseWriter, r *http.Request) error {
	ids, err := s.SelectedServerIDs(r)
	if err != nil {
		return err
	}
	if len(ids) > page.MaxWizardServers {
		return fleet.Errorf(fleet.Invalid, "you selected %d servers; the install wizard's limit is %d", len(ids), page.MaxWizardServers).WithHint("select fewer, for example by location or cluster")
	}
	http.Redirect(w, r, "/install?"+url.Values{"server": ids}.Encode(), http.StatusSeeOther)
	return nil
}

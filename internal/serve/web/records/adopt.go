package records

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// AdoptAndRedirect takes over nodes of a cluster and redirects to the result page.
func (s *Site) AdoptAndRedirect(w http.ResponseWriter, r *http.Request, ref string, load page.Loader, servers ...string) error {
	options := adopt.Options{Servers: servers, SkipSettings: r.PostFormValue("leave") == "true"}
	adoption, err := s.Adopter.AdoptNodes(r.Context(), access.Actor(r.Context()), ref, options)
	if err == nil && len(servers) == 1 {
		err = adoption.Nodes[0].Err
	}
	if err != nil {
		return s.RejectForm(w, r, load, err)
	}
	out := NewAdoptResult(adoption)
	return s.RedirectWithForm(w, r, "/clusters/"+ref+"/adopt", page.SentForm{InputOnly: true, Adopted: &out})
}

func NewAdoptResult(adoption adopt.Result) page.AdoptResult {
	out := page.AdoptResult{Queried: true, UnreachableCount: adoption.Unanswered, Imported: adoption.Imported, Differences: adoption.Skipped}
	for _, n := range adoption.Nodes {
		row := page.AdoptedNode{ID: n.Server.ID, Name: n.Server.Name, Hostname: n.Hostname, Talos: n.Talos, Role: n.Role}
		if n.Err != nil {
			row.Problem, row.Hint = fleet.Capitalize(n.Err.Error()), fleet.HintOf(n.Err)
		}
		out.Nodes = append(out.Nodes, row)
	}
	return out
}

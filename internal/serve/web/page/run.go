package page

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// RedirectToRun redirects to the page that shows the operations that a form has just started.
func (s *Site) RedirectToRun(w http.ResponseWriter, r *http.Request, ops ...fleet.Operation) error {
	s.DeleteSentForm(r)
	http.Redirect(w, r, RunURL(ops...), http.StatusSeeOther)
	return nil
}

// maxIDsInURL keeps the address of a run far below the 8 kB that proxies accept.
const maxIDsInURL = 100

// RunURL returns the address of the page that shows ops. If there are many, of one kind and actor, it names only the first and
// the last.
func RunURL(ops ...fleet.Operation) string {
	switch len(ops) {
	case 0:
		return "/operations"
	case 1:
		if ops[0].Kind == verb.Order.Kind {
			return "/installs?operation=" + ops[0].ID
		}
		return "/operations/" + ops[0].ID
	}

	differs := func(op fleet.Operation) bool {
		return op.Kind != ops[0].Kind || op.Actor != ops[0].Actor || op.ParentID != ""
	}
	if len(ops) > maxIDsInURL && !slices.ContainsFunc(ops, differs) {
		byAge := func(a, b fleet.Operation) int { return a.CreatedAt.Compare(b.CreatedAt) }
		return "/run?" + url.Values{"first": {slices.MinFunc(ops, byAge).ID}, "last": {slices.MaxFunc(ops, byAge).ID}}.Encode()
	}

	q := url.Values{}
	for _, op := range ops {
		q.Add("op", op.ID)
	}
	return "/run?" + q.Encode()
}

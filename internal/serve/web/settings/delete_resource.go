package settings

import (
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// deleteResourceURL has the kind, because Hetzner's IDs are unique only within one.
func deleteResourceURL(l client.Leftover) string {
	return page.WithQuery(leftoverURL(l, "delete"), url.Values{"kind": {l.Kind}})
}

// LoadDeleteResourcePage loads the page that deletes a volume, load balancer or network that a cluster has left.
func (s *Site) LoadDeleteResourcePage(r *http.Request) (page.View, error) {
	l, err := s.findLeftover(r, func(l client.Leftover) bool { return l.Deletable && l.Kind == r.URL.Query().Get("kind") })
	if err != nil {
		return page.View{}, err
	}
	form := deletionForm(l, deleteResourceURL(l))
	return deletionView(form, deleteResourcePage(form, l), page.Command{
		CLI: "orphan delete " + l.Account.Name + " " + l.Name,
		API: "POST /api/v1" + leftoverURL(l, "delete") + ` {"kind": "` + l.Kind + `", "name": "` + l.Name + `"}`,
	}), nil
}

// DeleteResource deletes a resource whose name was typed.
func (s *Site) DeleteResource(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PostFormValue("name")
	err := page.CheckConfirmation(r, "delete "+name, name)
	if err == nil {
		err = s.Orphans.Delete(ctx, access.Actor(ctx), r.PathValue("ref"), r.PathValue("id"), client.LeftoverDeletion{
			Kind: r.URL.Query().Get("kind"), Name: name, IgnoreUnreachable: r.PostFormValue("ignoreUnreachable") == "true",
		})
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadDeleteResourcePage, err)
	}
	return s.RedirectDone(w, r, page.LeftoversURL, "Deleted "+name+".")
}

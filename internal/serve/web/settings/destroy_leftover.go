package settings

import (
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// LoadDeleteLeftoverPage loads the page that deletes a server that belongs to nobody.
func (s *Site) LoadDeleteLeftoverPage(r *http.Request) (page.View, error) {
	all, err := s.Orphans.List(r.Context(), client.LeftoverFilter{Account: r.PathValue("ref")})
	if err != nil {
		return page.View{}, err
	}
	i := slices.IndexFunc(all.Items, func(l client.Leftover) bool { return l.IsServer() && l.ID == r.PathValue("id") })
	if i < 0 {
		return page.View{}, page.RedirectError{To: page.LeftoversURL, Message: "That server is no longer orphaned."}
	}

	l := all.Items[i]
	form := page.ActionForm{
		Name: "leftover", Title: "Delete " + l.Name + " at Hetzner", Summary: describeLeftover(l), Post: leftoverURL(l, "destroy"), Back: page.LeftoversURL,
		Button: "Delete " + l.Name, LosesData: true, Small: true,
	}
	return page.View{
		Title: form.Title, Section: "/settings", Crumbs: []page.Crumb{{Name: "Providers", Href: "/accounts"}}, Address: form.Post,
		Body: func([]fleet.LogLine) templ.Component { return deleteLeftoverPage(form, l) },
		Commands: []page.Command{{
			Label: "Delete it", CLI: "orphan delete " + l.Account.Name + " " + l.Name, API: "POST /api/v1" + form.Post + ` {"name": "` + l.Name + `"}`,
		}},
	}, nil
}

// DeleteLeftover starts the destruction of a server whose name was typed. Package manage compares it with Hetzner's.
func (s *Site) DeleteLeftover(w http.ResponseWriter, r *http.Request) error {
	op, err := s.destroyLeftover(r, r.PostFormValue("name"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadDeleteLeftoverPage, err)
	}
	return s.RedirectToRun(w, r, op)
}

func (s *Site) destroyLeftover(r *http.Request, name string) (fleet.Operation, error) {
	ctx := r.Context()
	if err := page.CheckConfirmation(r, "delete server "+name, name); err != nil {
		return fleet.Operation{}, err
	}
	v, err := s.Orphans.Reclaim(ctx, access.Actor(ctx), r.PathValue("ref"), r.PathValue("id"), client.LeftoverConsent{Name: name})
	if err != nil {
		return fleet.Operation{}, err
	}
	return s.Operations.Start(ctx, access.Actor(ctx), verb.Destroy.Kind, v.ID, []byte(`{"yes": true}`))
}

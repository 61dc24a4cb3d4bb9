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
	l, err := s.findLeftover(r, client.Leftover.IsServer)
	if err != nil {
		return page.View{}, err
	}
	form := deletionForm(l, leftoverURL(l, "destroy"))
	return deletionView(form, deleteLeftoverPage(form, l), page.Command{
		CLI: "orphan delete " + l.Account.Name + " " + l.Name, API: "POST /api/v1" + form.Post + ` {"name": "` + l.Name + `"}`,
	}), nil
}

// findLeftover returns the matching orphaned resource with the ID in r's path.
func (s *Site) findLeftover(r *http.Request, matches func(client.Leftover) bool) (client.Leftover, error) {
	all, err := s.Orphans.List(r.Context(), client.LeftoverFilter{Account: r.PathValue("ref")})
	if err != nil {
		return client.Leftover{}, err
	}
	i := slices.IndexFunc(all.Items, func(l client.Leftover) bool { return matches(l) && l.ID == r.PathValue("id") })
	if i < 0 {
		return client.Leftover{}, page.RedirectError{To: page.LeftoversURL, Message: "That resource is no longer orphaned."}
	}
	return all.Items[i], nil
}

func deletionForm(l client.Leftover, address string) page.ActionForm {
	return page.ActionForm{
		Name: "leftover", Title: "Delete " + l.Name + " at Hetzner", Summary: describeLeftover(l), Post: address, Back: page.LeftoversURL,
		Button: "Delete " + l.Name, LosesData: true, Small: true,
	}
}

func deletionView(form page.ActionForm, body templ.Component, command page.Command) page.View {
	command.Label = "Delete it"
	return page.View{
		Title: form.Title, Section: "/settings", Crumbs: []page.Crumb{{Name: "Providers", Href: "/accounts"}}, Address: form.Post,
		Body: func([]fleet.LogLine) templ.Component { return body }, Commands: []page.Command{command},
	}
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

package servers

import (
	"cmp"
	"net/http"
	"net/url"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// actionTarget is the server that the page of a hand-written action is about.
type actionTarget struct {
	fleet.Server
	Cluster string // name; "" if unassigned
	query   url.Values
}

// prefill returns the value that the page's address gives a field, or current.
func (t actionTarget) prefill(name, current string) string { return cmp.Or(t.query.Get(name), current) }

// actionData is the view model of a hand-written action's page.
type actionData struct {
	Name            string // the form's name, and the last part of the page's address
	Title, Summary  string
	Button          string          // "" means Title
	Fields          templ.Component // nil if there is nothing to choose
	More            templ.Component // fields that few people need; may be nil
	Steps, Refusals []string        // what happens, and what is refused
	Losses          []string        // if set, the server's name must be typed
	LossHeading     string          // replaces "Data loss" if no data is lost
	Problem         string          // why the action is impossible; the page then has no form
	Command         page.Command
	FileNote        page.FileNote
}

func (s *Site) loadActionTarget(r *http.Request) (t actionTarget, err error) {
	t.query = r.URL.Query()
	if t.Server, err = s.Store.Server(r.Context(), r.PathValue("ref")); err != nil {
		return t, err
	}
	clusters, err := s.ClusterNames(r.Context())
	t.Cluster = clusters[t.Assignment.ClusterID]
	return t, err
}

// actionLoader returns the loader of an action's page that needs no other records than the server.
func (s *Site) actionLoader(describe func(actionTarget) actionData) page.Loader {
	return func(r *http.Request) (page.View, error) {
		t, err := s.loadActionTarget(r)
		if err != nil {
			return page.View{}, err
		}
		return describe(t).view(t), nil
	}
}

func (d actionData) view(t actionTarget) page.View {
	back := "/servers/" + t.ID
	form := page.ActionForm{
		Name: d.Name, Title: d.Title, Summary: d.Summary, Post: back + "/" + d.Name, Button: cmp.Or(d.Button, d.Title), Back: back,
		LosesData: len(d.Losses) > 0, Small: d.More == nil, Refusal: d.Problem,
	}
	return page.View{
		Title: d.Title, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}, {Name: t.Name, Href: back}}, Address: form.Post,
		Body:     func([]fleet.LogLine) templ.Component { return actionPage(form, d, t.Name) },
		Commands: []page.Command{d.Command},
	}
}

// ActionPages returns the hand-written actions' pages, by path.
func (s *Site) ActionPages() map[string]page.PageRoute {
	return map[string]page.PageRoute{
		"/servers/{ref}/assign":        page.Show("assign-server", s.loadAssignPage),
		"/servers/{ref}/release":       page.Show("assign-server", s.actionLoader(describeRelease)),
		"/servers/{ref}/adopt":         page.Show("adopt-nodes", s.actionLoader(describeAdopt)),
		"/servers/{ref}/price":         page.Show("change-server", s.actionLoader(describePrice)),
		"/servers/{ref}/rename":        page.Show("change-server", s.actionLoader(describeRename)),
		"/servers/{ref}/move":          page.Show("change-server", s.actionLoader(describeAddressChange)),
		"/servers/{ref}/probe":         page.Show("probe-server", s.actionLoader(describeProbe)),
		"/servers/{ref}/remove":        page.Show("remove-server", s.actionLoader(describeRemove)),
		"/servers/{ref}/rescue":        page.Show("rescue-server", s.actionLoader(describeRescue)),
		"/servers/{ref}/boot":          page.Show("boot-server", s.actionLoader(describeBoot)),
		"/servers/{ref}/vswitch":       page.Show("change-server", s.loadVSwitchPage),
		"/servers/{ref}/override-uuid": page.Show("change-server", s.actionLoader(describeUUIDOverride)),
		"/servers/{ref}/recover-uuid":  page.Show("recover-uuid", s.actionLoader(describeUUIDRecovery)),
	}
}

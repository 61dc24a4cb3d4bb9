package settings

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type peopleData struct {
	All      []client.Person
	Clusters map[string]string

	Removed   string // the person who was just removed
	Remaining []client.RemainingAccess
}

func (s *Site) LoadPeoplePage(r *http.Request) (v page.View, err error) {
	var d peopleData
	if name := r.URL.Query().Get("removed"); access.CheckPersonName(name) == nil {
		d.Removed = name
		if d.Remaining, err = s.Manager.RemainingAccess(r.Context(), client.RemainingAccessFilter{Person: name}); err != nil {
			return v, err
		}
	}
	if d.All, err = s.Access.People(r.Context()); err != nil {
		return v, err
	}
	d.Clusters, err = s.Store.ClusterNames(r.Context())
	return page.View{
		Title: "Users", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: "/people",
		Body:  func([]fleet.LogLine) templ.Component { return peoplePage(d) },
		Parts: []page.Part{page.NewPart("people", d.All, peopleTable)}, ReloadOn: page.MatchTables("people", "sessions", "settings"),
		Sheet: func() (page.Sheet, error) {
			out := page.Sheet{Name: "people", Title: "users", Columns: []string{"name", "roles", "login", "last login"}}
			for _, p := range d.All {
				out.Rows = append(out.Rows, []string{p.Name, access.DescribeBindings(p.AllRoles()), string(p.Login), page.SheetTime(p.LoginAt)})
			}
			return out, nil
		},
		Commands: []page.Command{
			{Label: "List the users", CLI: "user list", API: "GET /api/v1/people"},
			{Label: "Add a user", CLI: "user add NAME --role reader", API: `POST /api/v1/people {"name": "NAME", "roles": [{"role": "reader"}]}`},
			{Label: "List all sessions", CLI: "session list", API: "GET /api/v1/sessions"},
		},
	}, err
}

func personURL(name string) string { return "/people/" + url.PathEscape(name) }

// AddPerson adds a person. Their page shows the invitation for a few minutes.
func (s *Site) AddPerson(w http.ResponseWriter, r *http.Request) error {
	roles, err := page.ReadRoles(r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadPeoplePage, err)
	}
	i, err := s.Access.AddPerson(r.Context(), client.NewPerson{Name: strings.TrimSpace(r.PostFormValue("name")), Roles: roles})
	if err != nil {
		return s.RejectForm(w, r, s.LoadPeoplePage, err)
	}
	return s.redirectToInvitation(w, r, i)
}

func (s *Site) redirectToInvitation(w http.ResponseWriter, r *http.Request, i client.Invitation) error {
	if strings.HasPrefix(i.Link, "/") {
		scheme := "http://"
		if access.IsHTTPS(r) {
			scheme = "https://"
		}
		i.Link = scheme + r.Host + i.Link
	}
	return s.RedirectWithForm(w, r, personURL(i.Person.Name), page.SentForm{InputOnly: true, NewToken: &page.CreatedToken{Name: i.Person.Name, Text: i.Link}})
}

type personData struct {
	client.Person
	Sessions   sessionsData
	Remaining  []client.RemainingAccess
	Clusters   map[string]string
	Invitation *page.CreatedToken
	IsViewer   bool
	MayChange  bool // the viewer has every right that the person has
}

func (d personData) isAdmin() bool { return d.ID == rights.FirstAdministrator }

func (s *Site) LoadPersonPage(r *http.Request) (page.View, error) {
	return s.loadPersonPage(r, r.PathValue("ref"))
}

func (s *Site) loadPersonPage(r *http.Request, ref string) (v page.View, err error) {
	ctx := r.Context()
	d := personData{Invitation: page.SentFormFrom(ctx).NewToken}
	if d.Person, err = s.Access.Person(ctx, ref); err != nil {
		return v, err
	}
	d.IsViewer, d.MayChange = d.ID == rights.CallerOf(ctx).PersonID, s.Access.MayChange(ctx, d.ID)
	d.Sessions = sessionsData{Post: personURL(d.Name) + "/sessions/end", Current: s.Access.SessionID(r), MayEnd: d.MayChange}
	if d.Sessions.All, err = s.Access.Sessions(ctx, d.ID); err != nil {
		return v, err
	}
	if d.Remaining, err = s.Manager.RemainingAccess(ctx, client.RemainingAccessFilter{Person: d.Name}); err != nil {
		return v, err
	}
	d.Clusters, err = s.Store.ClusterNames(ctx)
	return page.View{
		Title: d.Name, Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}, {Name: "Users", Href: "/people"}},
		Address: personURL(d.Name), Commands: personCommands(d),
		Body: func([]fleet.LogLine) templ.Component { return personPage(d) },
	}, err
}

func personCommands(d personData) []page.Command {
	api := "/api/v1" + personURL(d.Name)
	all := []page.Command{
		{Label: "Show the user", CLI: "user show " + d.Name, API: "GET " + api},
		{Label: "List outstanding credentials", CLI: "cluster access remaining --user " + d.Name, API: "GET /api/v1/remaining-access?person=" + url.QueryEscape(d.Name)},
		{Label: "Revoke all their sessions", CLI: "session revoke --user " + d.Name, API: "DELETE " + api + "/sessions"},
	}
	if d.isAdmin() {
		return append(all, page.Command{Label: "Disable admin", CLI: "user disable-admin", API: "POST " + api + "/disable"})
	}
	return append(all,
		page.Command{Label: "Grant a role", CLI: "user update " + d.Name + " --role reader", API: "PATCH " + api + ` {"roles": [{"role": "reader"}]}`},
		page.Command{Label: "Reset the password", CLI: "user reset " + d.Name, API: "POST " + api + "/reset {}"},
		page.Command{Label: "Remove the user", CLI: "user remove " + d.Name, API: "DELETE " + api},
	)
}

// UpdatePerson gives or takes a role.
func (s *Site) UpdatePerson(w http.ResponseWriter, r *http.Request) error {
	roles, err := page.ReadRoles(r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	p, err := s.Access.UpdatePerson(r.Context(), r.PathValue("ref"), client.PersonUpdate{Roles: roles})
	if err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	to := personURL(p.Name)
	if p.ID == rights.CallerOf(r.Context()).PersonID { // who may no longer open that page
		to = "/profile"
	}
	return s.RedirectDone(w, r, to, "The roles of "+p.Name+" were updated")
}

func (s *Site) ResetPerson(w http.ResponseWriter, r *http.Request) error {
	i, err := s.Access.ResetPerson(r.Context(), r.PathValue("ref"), client.PersonReset{SecondFactor: r.PostFormValue("factor") == "true"})
	if err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	return s.redirectToInvitation(w, r, i)
}

func (s *Site) RemovePerson(w http.ResponseWriter, r *http.Request) error {
	p, err := s.Access.Person(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "remove "+p.Name, p.Name); err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	_, tokens, err := s.Access.RemovePerson(r.Context(), p.ID)
	if err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	text := "Removed " + p.Name + ", and revoked their sessions"
	if len(tokens) > 0 {
		text += " and the tokens " + fleet.JoinTruncated(tokens, 20)
	}
	return s.RedirectDone(w, r, "/people?removed="+url.QueryEscape(p.Name), text)
}

// EndPersonSessions ends the session that the form names, or all sessions of the person.
func (s *Site) EndPersonSessions(w http.ResponseWriter, r *http.Request) (err error) {
	ref := r.PathValue("ref")
	if id := r.PostFormValue("session"); id != "" {
		err = s.Access.EndSession(r.Context(), id)
	} else {
		err = s.Access.EndSessions(r.Context(), ref)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadPersonPage, err)
	}
	return s.RedirectDone(w, r, personURL(ref), "Logged out")
}

func (s *Site) DisableAdmin(w http.ResponseWriter, r *http.Request) error {
	err := page.CheckConfirmation(r, "disable admin", rights.FirstAdministrator)
	if err == nil {
		err = s.Access.DisableFirstAdministrator(r.Context())
	}
	if err != nil {
		return s.RejectForm(w, r, func(r *http.Request) (page.View, error) { return s.loadPersonPage(r, rights.FirstAdministrator) }, err)
	}
	return s.RedirectDone(w, r, "/people", "Disabled admin")
}

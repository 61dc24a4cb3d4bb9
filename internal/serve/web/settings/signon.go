package settings

import (
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const signOnPath = "/single-sign-on"

type signOnData struct {
	Provider   []records.Setting // empty if single sign-on is off
	Groups     []client.Group
	Identities []client.Identity
	Clusters   map[string]string
}

func (s *Site) LoadSignOnPage(r *http.Request) (v page.View, err error) {
	ctx, d := r.Context(), signOnData{Provider: s.providerSettings()}
	if d.Groups, err = s.Access.Groups(ctx); err != nil {
		return v, err
	}
	if d.Identities, err = s.Access.Identities(ctx); err != nil {
		return v, err
	}
	d.Clusters, err = s.Store.ClusterNames(ctx)
	return page.View{
		Title: "Single sign-on", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: signOnPath,
		Body:     func([]fleet.LogLine) templ.Component { return signOnPage(d) },
		Parts:    []page.Part{page.NewPart("groups", d.Groups, groupList), page.NewPart("identities", d.Identities, identityList)},
		ReloadOn: page.MatchTables("people", "role_groups"),
		Sheet: func() (page.Sheet, error) {
			out := page.Sheet{Name: "groups", Columns: []string{"group", "roles", "people"}}
			for _, g := range d.Groups {
				out.Rows = append(out.Rows, []string{g.Name, access.DescribeBindings(g.Roles), strings.Join(g.People, ", ")})
			}
			return out, nil
		},
		Commands: []page.Command{
			{Label: "List the groups", CLI: "sso group list", API: "GET /api/v1/groups"},
			{Label: "Grant a role to a group", CLI: "sso group set NAME --role reader", API: `PUT /api/v1/groups {"name": "NAME", "roles": [{"role": "reader"}]}`},
			{Label: "Revoke a group’s roles", CLI: "sso group remove NAME", API: "DELETE /api/v1/groups?name=NAME"},
			{Label: "List the identities", CLI: "sso identity list", API: "GET /api/v1/identities"},
			{Label: "Unblock a removed user", CLI: "sso identity unblock NAME", API: "POST /api/v1/identities/NAME/unblock"},
		},
	}, err
}

func (s *Site) providerSettings() []records.Setting {
	if s.Access.SignOn == nil {
		return nil
	}
	c := s.Access.SignOn.Config()
	all := []records.Setting{
		{Label: "Issuer", Value: c.Issuer, Env: "OIDC_ISSUER"},
		{Label: "Client ID", Value: c.ClientID, Env: "OIDC_CLIENT_ID"},
		{Label: "Groups claim", Value: c.GroupsClaim, Env: "OIDC_GROUPS_CLAIM"},
		{Label: "Redirect URI", Value: c.RedirectURL, Env: "HOST"},
		{Label: "Back-channel logout", Value: s.Access.SignOnURL(access.SignOnLogoutPath), Env: "HOST"},
	}
	if c.Domain != "" {
		all = append(all, records.Setting{Label: "Allowed domain", Value: c.Domain, Env: "OIDC_DOMAIN"})
	}
	return all
}

// identityStatus returns the badge of an account.
func identityStatus(i client.Identity) page.Status {
	switch {
	case i.Blocked:
		return page.Status{Tone: page.Broken, Label: "Blocked"}
	case i.ConfirmedAt.IsZero():
		return page.Status{Tone: page.Broken, Label: "Revoked by the provider"}
	case i.Problem != "":
		return page.Status{Tone: page.Attention, Label: "Check the provider"}
	}
	return page.Status{Tone: page.Ok, Label: "Confirmed"}
}

func (s *Site) SetGroup(w http.ResponseWriter, r *http.Request) error {
	change := client.GroupChange{Name: r.PostFormValue("name")}
	var group client.Group
	var err error
	if change.Roles, err = page.ReadRoles(r.PostForm); err == nil {
		group, err = s.Access.SetGroup(r.Context(), change)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadSignOnPage, err)
	}
	return s.RedirectDone(w, r, signOnPath, "Members of "+group.Name+" are now "+access.DescribeBindings(group.Roles))
}

func (s *Site) RemoveGroup(w http.ResponseWriter, r *http.Request) error {
	name := r.PostFormValue("name")
	if err := s.Access.RemoveGroup(r.Context(), name); err != nil {
		return s.RejectForm(w, r, s.LoadSignOnPage, err)
	}
	return s.RedirectDone(w, r, signOnPath, "Group "+name+" no longer grants a role")
}

func (s *Site) UnblockIdentity(w http.ResponseWriter, r *http.Request) error {
	if err := s.Access.UnblockIdentity(r.Context(), r.PathValue("ref")); err != nil {
		return s.RejectForm(w, r, s.LoadSignOnPage, err)
	}
	return s.RedirectDone(w, r, signOnPath, r.PathValue("ref")+" can log in again")
}

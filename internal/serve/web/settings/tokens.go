package settings

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type tokensData struct {
	All      []client.Token
	Clusters map[string]string
	Covered  map[string]bool // by ID: the viewer has all rights of the token, and so may get its secret
	Owners   []page.Option   // empty unless the viewer may hand tokens over
	NewToken *page.CreatedToken
	Now      time.Time
}

// LoadTokensPage has no live parts, because each person sees other tokens.
func (s *Site) LoadTokensPage(r *http.Request) (_ page.View, err error) {
	ctx := r.Context()
	d := tokensData{NewToken: page.SentFormFrom(ctx).NewToken, Now: time.Now()}
	if d.All, err = s.Access.Tokens(ctx); err != nil {
		return page.View{}, err
	}
	if d.Clusters, err = s.Store.ClusterNames(ctx); err != nil {
		return page.View{}, err
	}
	d.Covered = coveredTokens(ctx, d.All, d.Clusters)
	if page.May(ctx, "update-token", rights.Everywhere) {
		names, err := s.Store.PeopleWith(ctx, rights.Level{}, rights.Everywhere)
		if err != nil {
			return page.View{}, err
		}
		d.Owners = page.BuildOptions(nil, names, func(name string) page.Option { return page.Option{Value: name, Name: name} })
	}

	return page.View{
		Title: "API tokens", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: "/tokens",
		Body:  func([]fleet.LogLine) templ.Component { return tokensPage(d) },
		Sheet: func() (page.Sheet, error) { return tokenSheet(d.All), nil },
		Commands: []page.Command{
			{Label: "List the API tokens", CLI: "token list", API: "GET /api/v1/tokens"},
			{Label: "Create a read-only token", CLI: "token create NAME --role reader", API: `POST /api/v1/tokens {"name": "NAME", "roles": [{"role": "reader"}]}`},
			{Label: "Create one that expires", CLI: "token create NAME --expires 90d", API: `POST /api/v1/tokens {"name": "NAME", "expiresAt": "2030-01-31T00:00:00Z"}`},
			{Label: "Renew a token’s secret", CLI: "token renew NAME --overlap 24h", API: `POST /api/v1/tokens/NAME/renew {"overlapSeconds": 86400}`},
			{Label: "Revoke an API token", CLI: "token delete NAME", API: "DELETE /api/v1/tokens/NAME"},
			{Label: "Show your permissions", CLI: "whoami", API: "GET /api/v1/me"},
		},
	}, nil
}

func coveredTokens(ctx context.Context, all []client.Token, clusterNames map[string]string) map[string]bool {
	clusterIDs := map[string]string{}
	for id, name := range clusterNames {
		clusterIDs[name] = id
	}
	covered := map[string]bool{}
	for _, t := range all {
		covered[t.ID] = !slices.ContainsFunc(t.Roles, func(b client.RoleBinding) bool {
			return !rights.May(ctx, rights.Level{Role: rights.Role(b.Role), Secrets: b.Secrets}, clusterIDs[b.Cluster])
		})
	}
	return covered
}

func (d tokensData) mayRenew(t client.Token) bool { return !t.Login && d.Covered[t.ID] }

func tokenSheet(all []client.Token) page.Sheet {
	out := page.Sheet{Name: "tokens", Columns: []string{"name", "made by", "created", "used", "ends", "owner", "rights"}}
	for _, t := range all {
		out.Rows = append(out.Rows, []string{
			t.Name, t.Actor, page.SheetTime(t.CreatedAt), page.SheetTime(t.UsedAt), page.SheetTime(t.ExpiresAt), t.Owner, access.DescribeBindings(t.Roles),
		})
	}
	return out
}

// tokenExpiryOptions returns the lifetimes that the form offers. The CLI accepts others.
func tokenExpiryOptions() []page.Option {
	return []page.Option{{Value: "30", Name: "In 30 days"}, {Value: "90", Name: "In 90 days"}, {Value: "365", Name: "In a year"}, {Value: "", Name: "Never"}}
}

func overlapOptions() []page.Option {
	return []page.Option{{Value: "24", Name: "In a day"}, {Value: "168", Name: "In a week"}, {Value: "0", Name: "Immediately"}}
}

// tokenWarning returns the status of a token that has ended or ends soon.
func tokenWarning(t client.Token, now time.Time) (_ page.Status, ok bool) {
	if !t.ExpiresAt.IsZero() && !t.ExpiresAt.After(now) {
		return page.Status{Tone: page.Broken, Label: "Expired"}, true
	}
	return page.Status{Tone: page.Attention, Label: "Expires soon"}, t.EndsSoon(now)
}

func formatTokenEnd(at time.Time) string {
	if at.IsZero() {
		return "Never"
	}
	return at.UTC().Format(time.DateOnly)
}

// CreateToken creates an API token. The result page shows it for a few minutes.
func (s *Site) CreateToken(w http.ResponseWriter, r *http.Request) (err error) {
	n := client.NewToken{Name: strings.TrimSpace(r.PostFormValue("name"))}
	if text := r.PostFormValue("days"); text != "" {
		days, _ := strconv.Atoi(text) // an invalid value makes a token that has ended, which is refused
		n.ExpiresAt = s.Manager.Now().AddDate(0, 0, days)
	}
	if n.Roles, err = page.ReadRoles(r.PostForm); err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, err)
	}
	t, err := s.Access.CreateToken(r.Context(), n)
	return s.showSecret(w, r, t, err)
}

func (s *Site) RenewToken(w http.ResponseWriter, r *http.Request) error {
	hours, err := strconv.ParseInt(r.PostFormValue("hours"), 10, 16)
	if err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, fleet.Errorf(fleet.Invalid, "choose when the current secret expires"))
	}
	t, err := s.Access.RenewToken(r.Context(), r.PathValue("ref"), client.TokenRenewal{OverlapSeconds: int(hours) * 3600})
	return s.showSecret(w, r, t, err)
}

func (s *Site) showSecret(w http.ResponseWriter, r *http.Request, t client.CreatedToken, err error) error {
	if err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, err)
	}
	created := page.CreatedToken{Name: t.Name, Text: t.Token, NeedsSSOLogin: !t.SSOExpiresAt.IsZero()}
	return s.RedirectWithForm(w, r, "/tokens", page.SentForm{InputOnly: true, NewToken: &created})
}

func (s *Site) HandOverToken(w http.ResponseWriter, r *http.Request) error {
	t, err := s.Access.HandOverToken(r.Context(), r.PathValue("ref"), r.PostFormValue("owner"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, err)
	}
	return s.RedirectDone(w, r, "/tokens", t.Name+" now belongs to "+t.Owner+". Renew it if its secret must change too")
}

func (s *Site) RevokeToken(w http.ResponseWriter, r *http.Request) error {
	all, err := s.Access.Tokens(r.Context())
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(t client.Token) bool { return t.ID == r.PathValue("ref") })
	if i < 0 {
		return s.RejectForm(w, r, s.LoadTokensPage, fleet.Errorf(fleet.NotFound, "token not found: it was already revoked"))
	}

	t := all[i]
	if err := page.CheckConfirmation(r, "revoke token "+t.Name, t.Name); err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, err)
	}
	if err := s.Access.RevokeToken(r.Context(), t.ID); err != nil {
		return s.RejectForm(w, r, s.LoadTokensPage, err)
	}
	return s.RedirectDone(w, r, "/tokens", "Revoked "+t.Name+": it no longer works")
}

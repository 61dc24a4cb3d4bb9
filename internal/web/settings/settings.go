package settings

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/rights"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

type settingsData struct {
	Settings      records.AppSettings
	Version       string
	Talos         string // newest supported version
	Kubernetes    string
	Actor         string
	Key           records.SSHKey
	AddressChecks []install.AddressCheck // nil unless the check was requested
	Tokens        []tokenRow
	NewToken      *page.CreatedToken
}

// tokenRow is an API token without its secret text.
type tokenRow struct {
	ID, Name, Actor        string
	Created, Used, Expires time.Time
}

func (s *Site) LoadSettingsPage(r *http.Request) (page.View, error) {
	d := settingsData{
		Settings: s.Settings, Version: s.Version, Talos: machineconfig.NewestTalos(), Kubernetes: machineconfig.DefaultKubernetes(),
		Actor: access.Actor(r.Context()), Key: records.PublicSSHKey(s.RescueKey), NewToken: page.SentFormFrom(r.Context()).NewToken,
	}
	tokens, err := s.Store.Tokens(r.Context())
	if err != nil {
		return page.View{}, err
	}
	for _, t := range tokens {
		d.Tokens = append(d.Tokens, tokenRow{ID: t.ID, Name: t.Name, Actor: t.Actor, Created: t.CreatedAt, Used: t.UsedAt, Expires: t.ExpiresAt})
	}

	v := page.View{
		Title: "Settings", Section: "/settings", Address: "/settings",
		Body:  func([]fleet.LogLine) templ.Component { return settingsPage(d) },
		Parts: []page.Part{{ID: "settings-tokens", Key: page.HashKey(d.Tokens), Component: tokensCard(d)}}, ReloadOn: page.MatchTables("tokens"),
		Sheet: func() (page.Sheet, error) { return tokenSheet(d.Tokens), nil },
		Commands: []page.Command{
			{Label: "Print the program's version", CLI: "version", API: "GET /api/v1/version"},
			{Label: "Test the public address", CLI: "address check", API: "POST /api/v1/address/check"},
			{Label: "Show the SSH key of rescue systems", CLI: "ssh-key show", API: "GET /api/v1/ssh-key"},
			{Label: "List the API tokens", CLI: "token list", API: "GET /api/v1/tokens"},
			{Label: "Create an API token", CLI: "token create NAME", API: `POST /api/v1/tokens {"name": "NAME"}`},
			{Label: "Create one that expires", CLI: "token create NAME --expires 90d", API: `POST /api/v1/tokens {"name": "NAME", "expiresAt": "2030-01-31T00:00:00Z"}`},
			{Label: "Revoke an API token", CLI: "token delete NAME", API: "DELETE /api/v1/tokens/NAME"},
			{Label: "Export the fleet", CLI: "export", API: "POST /api/v1/fleet/export {}"},
			{Label: "List what happened", CLI: "event list", API: "GET /api/v1/events"},
		},
	}

	if page.WantsFreshQuery(r) && page.May(r.Context(), "check-address", rights.Everywhere) {
		d.AddressChecks = s.Operations.CheckPublicAddress(r.Context())
		v.Address, v.ReloadOn = "/settings?ask=now", nil // a one-time result, so no live updates
	}
	if d.NewToken != nil {
		v.ReloadOn = nil
	}
	return v, nil
}

// DownloadFleet sends the export without secrets.
func (s *Site) DownloadFleet(w http.ResponseWriter, r *http.Request) error {
	export, err := s.Manager.Export(r.Context(), access.Actor(r.Context()), client.ExportRequest{})
	if err != nil {
		return err
	}
	page.ServeDownload(w, "application/yaml", "fleet.yaml", []byte(export.Fleet))
	return nil
}

func tokenSheet(rows []tokenRow) page.Sheet {
	out := page.Sheet{Name: "tokens", Columns: []string{"name", "made by", "created", "used", "ends"}}
	for _, row := range rows {
		out.Rows = append(out.Rows, []string{row.Name, row.Actor, page.SheetTime(row.Created), page.SheetTime(row.Used), page.SheetTime(row.Expires)})
	}
	return out
}

// tokenExpiryOptions returns the lifetimes that the form offers. The CLI accepts others.
func tokenExpiryOptions() []page.Option {
	return []page.Option{{Value: "", Name: "Never"}, {Value: "30", Name: "In 30 days"}, {Value: "90", Name: "In 90 days"}, {Value: "365", Name: "In a year"}}
}

func (t *tokenRow) expiryLabel(now time.Time) string {
	switch {
	case t.Expires.IsZero():
		return "Never"
	case !t.Expires.After(now):
		return "Expired"
	}
	return t.Expires.UTC().Format(time.DateOnly)
}

// CreateToken creates an API token. The result page shows it for a few minutes.
func (s *Site) CreateToken(w http.ResponseWriter, r *http.Request) error {
	actor := access.Actor(r.Context())
	days, _ := strconv.Atoi(r.PostFormValue("days")) // an invalid value is rejected below
	var expiresAt time.Time
	if r.PostFormValue("days") != "" {
		expiresAt = s.Manager.Now().AddDate(0, 0, days)
	}
	t, text, err := s.Access.NewToken(r.Context(), actor, strings.TrimSpace(r.PostFormValue("name")), expiresAt)
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	if err := s.Store.Audit(r.Context(), actor, "token.create", "token", t.ID, "created "+t.Name); err != nil {
		return err
	}
	return s.RedirectWithForm(w, r, "/settings", page.SentForm{InputOnly: true, NewToken: &page.CreatedToken{Name: t.Name, Text: text}})
}

func (s *Site) RevokeToken(w http.ResponseWriter, r *http.Request) error {
	ref := r.PathValue("ref")
	tokens, err := s.Store.Tokens(r.Context())
	if err != nil {
		return err
	}

	name := ""
	for _, t := range tokens {
		if t.ID == ref {
			name = t.Name
		}
	}

	if name == "" {
		return s.RejectForm(w, r, s.LoadSettingsPage, fleet.Errorf(fleet.NotFound, "there is no such token: it was revoked already"))
	}
	if err := page.CheckConfirmation(r, "revoke token "+name, name); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}

	if err := s.Store.RemoveToken(r.Context(), ref); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	if err := s.Store.Audit(r.Context(), access.Actor(r.Context()), "token.delete", "token", ref, "revoked "+name); err != nil {
		return err
	}
	return s.RedirectDone(w, r, "/settings", "Revoked "+name+": it does not work any more")
}

package settings

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// accountsData is the view model of the accounts page. It never holds credentials.
type accountsData struct {
	Rows      []accountRow
	Key       records.SSHKey
	Leftovers leftoversData
}

type accountRow struct {
	ID, Name        string
	Provider        fleet.Provider
	Status          page.Status
	Servers         int
	Missing         int    // servers that the account no longer lists
	User            string // Robot webservice user; "" for the Cloud
	Checked, Synced time.Time
	Budgets         []budgetRow
	FileNote        page.FileNote
}

// budgetRow is the rate limit of one group of provider API calls.
type budgetRow struct {
	Label, Group     string
	Limit, Left      int
	RefilledAt       time.Time // zero while no call is used
	RefillsGradually bool
	Status           page.Status
}

func (b budgetRow) percentLeft() int {
	if b.Limit == 0 {
		return 0
	}
	return b.Left * 100 / b.Limit
}

// isManual reports whether the account holds manually added servers, and so has no provider API.
func (a accountRow) isManual() bool { return a.Provider == fleet.Manual }

func (s *Site) LoadAccountsPage(r *http.Request) (page.View, error) {
	all, err := s.Store.Accounts(r.Context())
	if err != nil {
		return page.View{}, err
	}
	files, err := s.Store.FilePartsOfKind(r.Context(), "Account")
	if err != nil {
		return page.View{}, err
	}

	d := accountsData{Key: records.PublicSSHKey(s.RescueKey)}
	if d.Leftovers, err = s.loadLeftovers(r, all); err != nil {
		return page.View{}, err
	}
	for _, a := range all {
		row, err := s.loadAccountRow(r.Context(), a)
		if err != nil {
			return page.View{}, err
		}
		row.FileNote = page.FileParts(files).Note(a.ID, "")
		d.Rows = append(d.Rows, row)
	}

	return page.View{
		Title: "Providers", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: "/accounts",
		Body:  func([]fleet.LogLine) templ.Component { return accountsPage(d) },
		Parts: []page.Part{page.NewPart("accounts-table", d.Rows, accountsTable)}, ReloadOn: page.MatchTables("accounts"),
		Sheet: func() (page.Sheet, error) { return budgetSheet(d.Rows), nil },
		Commands: []page.Command{
			{Label: "List the accounts", CLI: "account list", API: "GET /api/v1/accounts"},
			{Label: "Add an account", CLI: "account add --name NAME --token-stdin < token", API: `POST /api/v1/accounts {"name": "NAME", "provider": "hetzner_cloud", "token": "…"}`},
			{Label: "Test an account’s credentials", CLI: "account check ACCOUNT", API: "POST /api/v1/accounts/ACCOUNT/check"},
			{Label: "Show the rate limits", CLI: "account rate-limits", API: "GET /api/v1/accounts/ACCOUNT/budgets"},
			{Label: "Rotate an account’s credentials", CLI: "account rotate ACCOUNT --token-stdin < token", API: `PUT /api/v1/accounts/ACCOUNT/credentials {"token": "…"}`},
			{Label: "Sync their servers", CLI: "server sync", API: "POST /api/v1/servers/sync"},
			{Label: "List orphaned resources", CLI: "orphan list", API: "GET /api/v1/leftovers"},
			{Label: "Remove an account", CLI: "account remove ACCOUNT", API: "DELETE /api/v1/accounts/ACCOUNT"},
		},
	}, nil
}

// loadAccountRow builds an account's row, without its credentials.
func (s *Site) loadAccountRow(ctx context.Context, a fleet.Account) (row accountRow, err error) {
	row = accountRow{
		ID: a.ID, Name: a.Name, Provider: a.Provider, Status: records.AccountStatus(a), User: a.User, Checked: a.CheckedAt, Synced: a.SyncedAt,
	}
	if row.Servers, err = s.Store.CountServers(ctx, store.ServerFilter{AccountID: a.ID}); err != nil {
		return row, err
	}
	known, err := s.Store.CountServers(ctx, store.ServerFilter{AccountID: a.ID, IncludeMissing: true})
	if err != nil {
		return row, err
	}
	row.Missing = known - row.Servers
	budgets, err := s.Manager.Budgets(ctx, a.ID)
	for _, b := range budgets {
		row.Budgets = append(row.Budgets, budgetRow{
			Label: b.Description, Group: b.Group, Limit: b.Limit.Calls, Left: b.Remaining(), RefilledAt: b.RefilledAt, RefillsGradually: b.Limit.Refill,
			Status: budgetStatus(b.Remaining(), b.Limit.Calls),
		})
	}
	return row, err
}

// budgetStatus warns when less than a fifth of the calls is left, because running operations may use up the rest.
func budgetStatus(left, calls int) page.Status {
	switch {
	case left == 0:
		return page.Status{Tone: page.Broken, Label: "Exhausted", Detail: ""}
	case left*5 < calls:
		return page.Status{Tone: page.Attention, Label: "Low", Detail: ""}
	}
	return page.Status{Tone: page.Ok, Label: "OK", Detail: ""}
}

func budgetSheet(rows []accountRow) page.Sheet {
	out := page.Sheet{Name: "budgets", NoFooterLink: true, Columns: []string{"account", "provider", "group", "calls", "left", "all back at"}}
	for _, row := range rows {
		for _, b := range row.Budgets {
			refilledAt := ""
			if !b.RefilledAt.IsZero() {
				refilledAt = b.RefilledAt.UTC().Format(time.RFC3339)
			}
			out.Rows = append(out.Rows, []string{row.Name, string(row.Provider), b.Group, strconv.Itoa(b.Limit), strconv.Itoa(b.Left), refilledAt})
		}
	}
	return out
}

// AddAccount verifies the credentials, stores the account and syncs its servers.
func (s *Site) AddAccount(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	account, err := records.ParseAccountForm(r)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	a, err := s.Manager.AddAccount(ctx, access.Actor(ctx), account)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	if a.Problem != "" {
		return s.RedirectDone(w, r, "/accounts", "Added "+a.Name+"; its servers could not be listed yet: "+a.Problem)
	}
	n, err := s.Store.CountServers(ctx, store.ServerFilter{AccountID: a.ID})
	if err != nil {
		return err
	}
	return s.RedirectDone(w, r, "/accounts", "Added "+a.Name+": it lists "+fleet.FormatCount(n, "server"))
}

// RotateCredentials verifies new credentials and then replaces the old ones.
func (s *Site) RotateCredentials(w http.ResponseWriter, r *http.Request) error {
	credentials, err := field.ReadForm[client.Credentials](r.PostForm)
	r.PostForm.Del("password")
	r.PostForm.Del("token")
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	old, err := s.Store.Account(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	a, err := s.Manager.RotateCredentials(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), credentials)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	if a.HasSecretOf(old) {
		return s.RedirectDone(w, r, "/accounts", a.Name+" already has these credentials: do not revoke them")
	}
	holders, err := manage.OldTokenHolders(r.Context(), s.Store, a)
	if err != nil {
		return err
	}
	if len(holders) > 0 {
		clusters := lists.Map(holders, func(h client.TokenHolder) string { return h.Cluster })
		return s.RedirectDone(w, r, "/accounts", a.Name+" uses the new token. Do not revoke the old one yet: first upgrade the add-on "+
			holders[0].Addon+" of "+fleet.JoinTruncated(clusters, 10)+", which passes the token on")
	}
	return s.RedirectDone(w, r, "/accounts", a.Name+" uses the new credentials: revoke the old ones at Hetzner now")
}

// CheckAccount verifies the stored credentials.
func (s *Site) CheckAccount(w http.ResponseWriter, r *http.Request) error {
	a, err := s.Manager.CheckAccount(r.Context(), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	return s.RedirectDone(w, r, "/accounts", "The credentials of "+a.Name+" are valid")
}

// SyncAccount fetches the account's servers from the provider.
func (s *Site) SyncAccount(w http.ResponseWriter, r *http.Request) error {
	a, err := s.Store.Account(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if _, err := s.Reconciler.Sync(r.Context(), a.ID); err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	s.Manager.RefreshBills(r.Context(), a.ID)
	n, err := s.Store.CountServers(r.Context(), store.ServerFilter{AccountID: a.ID})
	if err != nil {
		return err
	}
	return s.RedirectDone(w, r, "/accounts", a.Name+" lists "+fleet.FormatCount(n, "server"))
}

func (s *Site) RemoveAccount(w http.ResponseWriter, r *http.Request) error {
	a, err := s.Store.Account(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "remove account "+a.Name, a.Name); err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	if err := s.Manager.RemoveAccount(r.Context(), access.Actor(r.Context()), a.ID); err != nil {
		return s.RejectForm(w, r, s.LoadAccountsPage, err)
	}
	return s.RedirectDone(w, r, "/accounts", "Removed account "+a.Name)
}

package servers

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serversData is the view model of the server list.
type serversData struct {
	Filter         records.ServerFilter
	Columns        []column
	CustomColumns  bool // the user has chosen the columns
	Rows           []records.ServerRow
	RowActions     map[string][]page.Action // by server ID
	Matching       int                      // servers that match the filter
	AllCount       int                      // all servers
	AccountCount   int
	Clusters       []page.Option
	AccountOptions []page.Option
	Locations      []page.Option
}

func (s *Site) LoadServersPage(r *http.Request) (page.View, error) {
	if id := r.URL.Query().Get("edit"); id != "" { // earlier releases edited a server in its row
		return page.View{}, page.RedirectError{To: "/servers/" + url.PathEscape(id) + "/assign"}
	}
	f := records.ParseServerFilter(r.URL.Query())
	if page.ExportFormat(r) != "" {
		f.Page = 0
	}
	d, err := s.loadServersData(r, f)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Servers", Section: "/servers", Address: f.URL(), Scripts: []string{"servers.js"},
		Body:  func([]fleet.LogLine) templ.Component { return serversPage(d) },
		Parts: serverParts(d), ReloadOn: page.MatchTables("servers", "clusters", "accounts", "vswitches"),
		Sheet:    func() (page.Sheet, error) { return serversSheet(d.Rows), nil },
		Commands: d.commands(),
	}, nil
}

func (s *Site) loadServersData(r *http.Request, f records.ServerFilter) (d serversData, err error) {
	ctx := r.Context()
	d.Filter = f
	d.Columns, d.CustomColumns = visibleColumns(r)
	storeFilter := f.StoreFilter()
	if err := s.ApplyStateFilter(ctx, f, &storeFilter); err != nil {
		return d, err
	}

	storeFilter.WithoutFacts = page.ExportFormat(r) == "" && !slices.ContainsFunc(d.Columns, column.needsFacts)
	all, err := s.Store.Servers(ctx, storeFilter)
	if err != nil {
		return d, err
	}

	if d.Matching, err = s.Store.CountServers(ctx, storeFilter); err != nil {
		return d, err
	}
	if d.AllCount, err = s.Store.CountServers(ctx, store.ServerFilter{IncludeMissing: true}); err != nil {
		return d, err
	}

	if err := s.loadFilterOptions(ctx, &d); err != nil {
		return d, err
	}
	err = s.loadServerRows(ctx, all, &d)
	return d, err
}

func (s *Site) loadFilterOptions(ctx context.Context, d *serversData) error {
	accounts, err := s.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	d.AccountCount = len(accounts)
	d.AccountOptions = page.BuildOptions([]page.Option{{Value: "", Name: "Any account"}}, accounts, func(a fleet.Account) page.Option { return page.Option{Value: a.ID, Name: a.Name} })
	if d.Locations, err = s.LocationOptions(ctx); err != nil {
		return err
	}
	d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "Any cluster"}, page.Option{Value: records.Unassigned, Name: "No cluster"})
	return err
}

// loadServerRows builds the table's rows, with the data for every column and their menus.
func (s *Site) loadServerRows(ctx context.Context, all []fleet.Server, d *serversData) error {
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return err
	}
	configs, err := s.ConfigOptions(ctx)
	if err != nil {
		return err
	}
	vswitches, err := s.Store.VSwitches(ctx, "")
	if err != nil {
		return err
	}
	accountNames, configNames, vswitchNames := page.OptionNames(d.AccountOptions), page.OptionNames(configs), page.Names{}
	for _, v := range vswitches {
		vswitchNames[v.ID] = v.Name
	}

	d.Rows, d.RowActions = records.ServerRows(all, page.OptionNames(d.Clusters), standing), map[string][]page.Action{}
	for i, v := range all {
		row := &d.Rows[i]
		row.Account, row.Config, row.VSwitch = accountNames[v.AccountID], configNames[v.Assignment.ConfigID], vswitchNames[v.VSwitchID]
		actions := page.Actions(ctx, records.ServerSubject(&v, standing))
		d.RowActions[v.ID] = slices.DeleteFunc(actions, func(a page.Action) bool { return !a.Common })
	}
	return nil
}

// serverParts returns a live part for each row, inside a table part that is replaced when the set of rows changes.
func serverParts(d serversData) []page.Part {
	ids := lists.Map(d.Rows, func(row records.ServerRow) string { return row.ID })
	table := page.Part{ID: "servers-table", Key: page.HashKey([]any{ids, d.Matching, d.AllCount, d.AccountCount, d.Filter}), Component: serversTable(d)}
	parts := []page.Part{table}
	for _, row := range d.Rows {
		parts = append(parts, page.Part{ID: records.RowElementID(row), Key: page.HashKey([]any{row, d.RowActions[row.ID]}), ParentID: "servers-table", Component: serverTableRow(d, row)})
	}
	return parts
}

// serversSheet exports every column, including hidden ones.
func serversSheet(rows []records.ServerRow) page.Sheet {
	more := []column{
		{Name: "hostname", text: func(r records.ServerRow) string { return cmp.Or(r.Hostname, r.Name) }},
		{Name: "provider", text: func(r records.ServerRow) string { return string(r.Provider) }},
		{Name: "vswitch", text: func(r records.ServerRow) string { return r.VSwitch }},
		{Name: "rescue_since", text: func(r records.ServerRow) string { return page.SheetTime(r.RescueSince) }},
		{Name: "cancelled", text: func(r records.ServerRow) string { return strconv.FormatBool(r.Cancelled) }},
		{Name: "id", text: func(r records.ServerRow) string { return r.ID }},
	}
	columns := slices.Concat([]column{{Name: "name", text: func(r records.ServerRow) string { return r.Name }}}, serverColumns(), more)
	out := page.Sheet{Name: "servers"}
	for _, c := range columns {
		out.Columns = append(out.Columns, c.Name)
	}
	for _, r := range rows {
		line := lists.Map(columns, func(c column) string { return c.text(r) })
		out.Rows = append(out.Rows, line)
	}
	return out
}

// SyncServers syncs the accounts of the selected servers, or all accounts if none is selected.
func (s *Site) SyncServers(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	ids, err := s.SelectedServerIDs(r)
	if err != nil {
		return err
	}

	if len(ids) == 0 {
		if err := s.Reconciler.SyncAll(ctx); err != nil {
			return s.RejectForm(w, r, s.LoadServersPage, err)
		}
		s.Manager.RefreshBills(ctx)
		n, err := s.Store.CountServers(ctx, store.ServerFilter{})
		if err != nil {
			return err
		}
		return s.RedirectDone(w, r, "/servers", "Synced all accounts: "+fleet.FormatCount(n, "server")+" listed")
	}

	all, err := s.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	var synced []string
	for _, v := range all {
		if slices.Contains(synced, v.AccountID) {
			continue
		}
		if _, err := s.Reconciler.Sync(ctx, v.AccountID); err != nil {
			return s.RejectForm(w, r, s.LoadServersPage, err)
		}
		synced = append(synced, v.AccountID)
	}

	return s.RedirectDone(w, r, "/servers", "Synced "+fleet.FormatCount(len(synced), "account")+" for "+fleet.FormatCount(len(all), "selected server"))
}

// bulkButtons returns the actions on the checked servers that the viewer may take.
func bulkButtons(ctx context.Context) []page.Action {
	return slices.DeleteFunc([]page.Action{
		{Label: "Install Talos…", Href: "/servers/install"},
		{Label: "Boot rescue…", Href: "/rescue"},
		{Label: "Apply machine config…", Href: "/apply"},
		{Label: "Power on…", Href: "/power"},
		{Label: "Assign…", Href: "/servers/assign"},
		{Label: "vSwitch…", Href: "/servers/vswitch"},
		{Label: "Retry", Href: "/servers/retry", Immediate: true},
		{Label: "Sync", Href: "/servers/sync", Immediate: true},
	}, func(a page.Action) bool { return !a.IsAllowed(ctx) })
}

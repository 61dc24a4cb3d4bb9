package operations

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// auditData is the view model of the audit log.
type auditData struct {
	Filter    auditFilter
	Entries   []client.AuditEntry
	Older     string // URL of the next page, or ""
	Receivers []audit.Status
}

// auditFilter is the filter and position in the URL.
type auditFilter struct {
	Search, Person, Action, Cluster, Way, Result string
	From, To                                     string // days, in UTC
	Before                                       string
}

func (f *auditFilter) params() map[string]*string {
	return map[string]*string{
		"search": &f.Search, "person": &f.Person, "action": &f.Action, "cluster": &f.Cluster, "way": &f.Way, "result": &f.Result,
		"from": &f.From, "to": &f.To, "before": &f.Before,
	}
}

func parseAuditFilter(q url.Values) (f auditFilter) {
	for name, field := range f.params() {
		*field = strings.TrimSpace(q.Get(name))
	}
	return f
}

// at returns the address of path with the filter.
func (f auditFilter) at(path string) string {
	q := url.Values{}
	for name, field := range f.params() {
		if *field != "" {
			q.Set(name, *field)
		}
	}
	return strings.TrimSuffix(path+"?"+q.Encode(), "?")
}

func (f auditFilter) isEmpty() bool { return f == auditFilter{} }

func (f auditFilter) firstPage() auditFilter {
	f.Before = ""
	return f
}

func (f auditFilter) query() client.AuditFilter {
	before, _ := strconv.ParseInt(f.Before, 10, 64) // anything else is the first page
	return client.AuditFilter{
		Search: f.Search, Person: f.Person, Action: f.Action, Cluster: f.Cluster, Way: f.Way, Result: f.Result,
		Since: parseDay(f.From), Until: endOfDay(f.To), Before: before,
	}
}

func (f auditFilter) commands() []page.Command {
	var filters []page.Option
	for _, name := range []string{"person", "action", "cluster", "way", "result", "search"} {
		filters = append(filters, page.Option{Value: name, Name: *f.params()[name]})
	}
	return page.FilteredListCommands("List these entries", "audit list", "GET /api/v1/audit", filters...)
}

// LoadAuditPage loads the audit log, newest first.
func (s *Site) LoadAuditPage(r *http.Request) (v page.View, err error) {
	ctx, f := r.Context(), parseAuditFilter(r.URL.Query())
	d := auditData{Filter: f}
	if d.Entries, err = audit.List(ctx, s.Store, f.query(), page.PerPage+1); err != nil { // one more tells whether there is a next page
		return v, err
	}
	if len(d.Entries) > page.PerPage {
		d.Entries = d.Entries[:page.PerPage]
		older := f
		older.Before = entryNumber(d.Entries[page.PerPage-1])
		d.Older = older.at("/audit")
	}
	if !rights.ScopeOf(ctx).Limited {
		if d.Receivers, err = s.Audit.Statuses(ctx); err != nil {
			return v, err
		}
	}

	return page.View{
		Title: "Audit log", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: f.at("/audit"),
		Body:     func([]fleet.LogLine) templ.Component { return auditPage(d) },
		Parts:    []page.Part{{ID: "audit-table", Key: page.HashKey(d), Component: auditTable(d)}},
		ReloadOn: page.MatchTables(store.AuditTable, "settings"), Commands: f.commands(),
	}, nil
}

// DownloadAudit serves the entries that match the page's filter as JSON lines.
func (s *Site) DownloadAudit(w http.ResponseWriter, r *http.Request) error {
	audit.ServeExport(r.Context(), s.Store, parseAuditFilter(r.URL.Query()).query(), w)
	return nil
}

// LoadAuditEntryPage loads one entry with its changes.
func (s *Site) LoadAuditEntryPage(r *http.Request) (page.View, error) {
	seq, err := strconv.ParseInt(r.PathValue("seq"), 10, 64)
	if err != nil {
		return page.View{}, s.NotFound(nil, r)
	}
	e, err := audit.Show(r.Context(), s.Manager.Layers, seq)
	number := entryNumber(e)
	return page.View{
		Title: "Entry " + number, Section: "/settings", Address: "/audit/" + number,
		Crumbs:   []page.Crumb{{Name: "Settings", Href: "/settings"}, {Name: "Audit log", Href: "/audit"}},
		Body:     func([]fleet.LogLine) templ.Component { return auditEntryPage(e) },
		Commands: []page.Command{{Label: "Show this entry", CLI: "audit show " + number, API: "GET /api/v1/audit/" + number}},
	}, err
}

func entryNumber(e client.AuditEntry) string { return strconv.FormatInt(e.Seq, 10) }

// entryOrigin returns the way and address of an entry: "command, token ci, 203.0.113.7".
func entryOrigin(e client.AuditEntry) string {
	parts := []string{page.ValueTitle(e.Way)}
	if e.Token != "" {
		parts = append(parts, "token "+e.Token)
	}
	if e.Address != "" {
		parts = append(parts, e.Address)
	}
	return strings.Join(parts, ", ")
}

// entryFact is a line of an entry's page. Filter finds the entries that share it.
type entryFact struct {
	Name, Value string
	Filter      auditFilter
}

func entryFacts(e client.AuditEntry) []entryFact {
	return []entryFact{
		{"Time", e.At.UTC().Format("2006-01-02 15:04:05 UTC"), auditFilter{}},
		{"Action", e.Action, auditFilter{Action: e.Action}},
		{"Request result", page.ValueTitle(e.Result), auditFilter{}},
		{"Operation", e.Operation, auditFilter{Search: e.Operation}},
		{"Operation outcome", page.ValueTitle(e.Outcome), auditFilter{}},
		{"Options", audit.FormatOptions(e), auditFilter{}},
		{"Flag", e.Mark, auditFilter{}},
		{"Object", strings.TrimSpace(e.Kind + " " + cmp.Or(e.Object, e.ObjectID)), auditFilter{Search: e.ObjectID}},
		{"Cluster", e.Cluster, auditFilter{Cluster: e.Cluster}},
		{"User", e.Person, auditFilter{Person: e.Person}},
		{"Role", e.Role, auditFilter{}},
		{"Authentication", strings.TrimSpace(e.Login + " " + e.Token), auditFilter{Person: e.Token}},
		{"Address", e.Address, auditFilter{Search: e.Address}},
		{"Source", page.ValueTitle(e.Way), auditFilter{}},
		{"User agent", e.Program, auditFilter{}},
		{"Request", e.Request, auditFilter{Search: e.Request}},
	}
}

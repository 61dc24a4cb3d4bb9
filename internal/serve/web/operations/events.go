package operations

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// eventsData is the view model of the list of events.
type eventsData struct {
	Filter eventFilter
	Target string // name of the record in the filter, or ""
	Rows   []records.EventRow
	Older  string // URL of the next page, or ""
	Actors []string
	Verbs  []string
}

// eventFilter is the filter and position in the URL.
type eventFilter struct {
	Search, Subject, Target, Actor, Verb string
	From, To                             string // days, in UTC
	Before                               string
}

func parseEventFilter(q url.Values) eventFilter {
	return eventFilter{
		Search: strings.TrimSpace(q.Get("search")), Subject: q.Get("subject"), Target: q.Get("target"), Actor: strings.TrimSpace(q.Get("actor")),
		Verb: strings.TrimSpace(q.Get("verb")), From: q.Get("from"), To: q.Get("to"), Before: q.Get("before"),
	}
}

func (f eventFilter) isFiltered() bool { return f.firstPage() != eventFilter{} }

func (f eventFilter) firstPage() eventFilter {
	f.Before = ""
	return f
}

func (f eventFilter) storeFilter() store.EventFilter {
	return store.EventFilter{
		Search: f.Search, Subject: f.Subject, TargetID: f.Target, Actor: f.Actor, Verb: f.Verb, Since: parseDay(f.From), Until: endOfDay(f.To), Before: f.Before,
	}
}

func (f eventFilter) address() string {
	q := url.Values{}
	for name, value := range map[string]string{
		"search": f.Search, "subject": f.Subject, "target": f.Target, "actor": f.Actor, "verb": f.Verb, "from": f.From, "to": f.To, "before": f.Before,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if len(q) == 0 {
		return "/events"
	}
	return "/events?" + q.Encode()
}

func subjectOptions() []page.Option {
	return []page.Option{
		{Value: "", Name: "All"},
		{Value: "server", Name: "Servers"},
		{Value: "cluster", Name: "Clusters"},
		{Value: "account", Name: "Accounts"},
		{Value: "config", Name: "Configs"},
		{Value: "schematic", Name: "Schematics"},
		{Value: "rule", Name: "Rules"},
		{Value: "operation", Name: "Operations"},
		{Value: "token", Name: "Tokens"},
		{Value: "login", Name: "Logins"},
	}
}

// LoadEventsPage loads the events, newest first.
func (s *Site) LoadEventsPage(r *http.Request) (page.View, error) {
	f := parseEventFilter(r.URL.Query())
	query := f.storeFilter()
	if page.ExportFormat(r) == "" {
		query.Limit = page.PerPage + 1 // one more tells whether there is a next page
	}
	d, err := s.loadEvents(r.Context(), f, query)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Events", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: f.address(),
		Body:  func([]fleet.LogLine) templ.Component { return eventsPage(d) },
		Parts: []page.Part{{ID: "events-table", Key: page.HashKey([]any{d.Rows, d.Filter, d.Older}), Component: eventsTable(d)}}, ReloadOn: page.MatchTables("events"),
		Sheet: func() (page.Sheet, error) { return eventsSheet(d.Rows), nil }, Commands: eventsCommands(f),
	}, nil
}

func (s *Site) loadEvents(ctx context.Context, f eventFilter, query store.EventFilter) (d eventsData, err error) {
	d.Filter = f
	if f.Target != "" && (f.Subject == "" || f.Subject == "server") {
		server, err := s.Store.ServerIn(ctx, "", f.Target)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return d, err
		}
		query.TargetID = cmp.Or(server.ID, f.Target)
	}
	all, err := s.Store.Events(ctx, query)
	if err != nil {
		return d, err
	}
	if query.Limit > 0 && len(all) > page.PerPage {
		all = all[:page.PerPage]
		older := f
		older.Before = all[page.PerPage-1].ID
		d.Older = older.address()
	}
	if d.Rows, err = s.EventRows(ctx, all); err != nil {
		return d, err
	}
	if f.Target != "" && len(d.Rows) > 0 {
		d.Target = d.Rows[0].Name
	}
	if d.Actors, err = s.Store.EventActors(ctx); err != nil {
		return d, err
	}
	d.Verbs, err = s.Store.EventVerbs(ctx)
	return d, err
}

func eventsCommands(f eventFilter) []page.Command {
	return page.FilteredListCommands("List these events", "event list", "GET /api/v1/events", page.Option{Value: "subject", Name: f.Subject}, page.Option{Value: "target", Name: f.Target})
}

func eventsSheet(rows []records.EventRow) page.Sheet {
	out := page.Sheet{Name: "events", Columns: []string{"id", "at", "actor", "verb", "subject", "target", "text"}}
	for _, r := range rows {
		out.Rows = append(out.Rows, []string{r.ID, page.SheetTime(r.At), r.Actor, r.Verb, r.Subject, r.Name, r.Text})
	}
	return out
}

// parseDay returns the start of a date field's day in UTC, or the zero time if text is not a date.
func parseDay(text string) time.Time {
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return time.Time{}
	}
	return t
}

// endOfDay is like parseDay, but returns the start of the next day.
func endOfDay(text string) time.Time {
	t := parseDay(text)
	if t.IsZero() {
		return t
	}
	return t.AddDate(0, 0, 1)
}

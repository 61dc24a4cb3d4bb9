package servers

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverHistoryData is the view model of a server's history tab.
type serverHistoryData struct {
	serverHeaderData
	Rows        []progress.OperationRow
	OlderURL    string // "" on the last page
	IsFirstPage bool
}

// LoadHistoryPage lists a server's operations, newest first.
func (s *Site) LoadHistoryPage(r *http.Request) (page.View, error) {
	ctx, before := r.Context(), r.URL.Query().Get("before")
	header, err := s.loadServerHeader(r, historyTab)
	if err != nil {
		return page.View{}, err
	}

	f := store.OperationFilter{ServerID: header.Server.ID, Before: before, Limit: page.PerPage + 1}
	if page.ExportFormat(r) != "" {
		f.Before, f.Limit = "", 0
	}
	all, err := s.Store.Operations(ctx, f)
	if err != nil {
		return page.View{}, err
	}

	d := serverHistoryData{serverHeaderData: header, IsFirstPage: before == ""}
	if f.Limit > 0 && len(all) > page.PerPage {
		all = all[:page.PerPage]
		d.OlderURL = header.href("/history?" + url.Values{"before": {all[page.PerPage-1].ID}}.Encode())
	}

	if d.Rows, err = s.ops.OperationRows(ctx, all, page.Names{header.Server.ID: header.Server.Name}); err != nil {
		return page.View{}, err
	}
	v := header.newView()
	if before != "" {
		v.Address += "?" + url.Values{"before": {before}}.Encode()
	}

	v.Body = func([]fleet.LogLine) templ.Component { return serverHistoryPage(d) }
	v.Parts = append(v.Parts, page.NewPart("server-history", d, serverHistoryCard))
	v.Sheet = func() (page.Sheet, error) { return operationSheet("operations-"+header.Server.ID, d.Rows), nil }
	v.Commands = historyCommands(header.Server)
	return v, nil
}

func operationSheet(name string, rows []progress.OperationRow) page.Sheet {
	out := page.Sheet{Name: name, Title: "operations", Columns: []string{"operation", "kind", "state", "detail", "by", "begun", "finished"}}
	for _, r := range rows {
		out.Rows = append(out.Rows, []string{r.ID, r.Kind, r.Status.Word, r.Status.Detail, r.Actor, page.SheetTime(r.Created), page.SheetTime(r.Finished)})
	}
	return out
}

// serverEventsData is the view model of a server's events.
type serverEventsData struct {
	serverHeaderData
	Search      string
	Rows        []records.EventRow
	OlderURL    string
	IsFirstPage bool
}

// LoadEventsPage lists a server's audit events, newest first.
func (s *Site) LoadEventsPage(r *http.Request) (page.View, error) {
	ctx, before, search := r.Context(), r.URL.Query().Get("before"), strings.TrimSpace(r.URL.Query().Get("search"))
	header, err := s.loadServerHeader(r, historyTab)
	if err != nil {
		return page.View{}, err
	}

	f := store.EventFilter{Subject: "server", TargetID: header.Server.ID, Search: search, Before: before, Limit: page.PerPage + 1}
	if page.ExportFormat(r) != "" {
		f.Before, f.Limit = "", 0
	}
	all, err := s.Store.Events(ctx, f)
	if err != nil {
		return page.View{}, err
	}

	d := serverEventsData{serverHeaderData: header, Search: search, IsFirstPage: before == ""}
	if f.Limit > 0 && len(all) > page.PerPage {
		all = all[:page.PerPage]
		d.OlderURL = d.pageURL(all[page.PerPage-1].ID)
	}

	for _, e := range all {
		d.Rows = append(d.Rows, records.EventRow{ID: e.ID, Actor: e.Actor, Verb: e.Verb, Subject: e.Subject, Text: e.Text, At: e.At})
	}
	v := header.newView()
	v.Address = d.pageURL(before)
	v.Body = func([]fleet.LogLine) templ.Component { return serverEventsPage(d) }
	v.Parts, v.ReloadOn = append(v.Parts, page.NewPart("server-events", d, serverEventsCard)), reloadOn("events")
	v.Sheet, v.Commands = func() (page.Sheet, error) { return eventSheet("events-"+header.Server.ID, d.Rows), nil }, eventCommands(header.Server)
	return v, nil
}

// pageURL returns the URL of the events older than the event with id before.
func (d serverEventsData) pageURL(before string) string {
	q := url.Values{}
	for name, value := range map[string]string{"search": d.Search, "before": before} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if len(q) == 0 {
		return d.href("/events")
	}
	return d.href("/events?" + q.Encode())
}

func eventSheet(name string, rows []records.EventRow) page.Sheet {
	out := page.Sheet{Name: name, Title: "events", Columns: []string{"when", "who", "what", "text"}}
	for _, r := range rows {
		out.Rows = append(out.Rows, []string{page.SheetTime(r.At), r.Actor, r.Verb, r.Text})
	}
	return out
}

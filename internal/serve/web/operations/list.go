package operations

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/store"
)

// listData is the view model of the list of operations.
type listData struct {
	Query     listQuery
	Rows      []progress.OperationRow
	Total     int
	Clusters  []page.Option
	Actors    []string
	Durations []durationStats
	Batch     progress.BatchProgress // of many installs
	Server    string                 // name of the server in the filter, or ""
}

func (d listData) hasSelectableRows() bool {
	return slices.ContainsFunc(d.Rows, func(row progress.OperationRow) bool { return row.CheckboxName != "" })
}

// listQuery is the filter, order and page number in the URL.
type listQuery struct {
	State, Kind, Server, Cluster, Actor, Search string
	From, To                                    string // days, in UTC
	Sort                                        string
	Page                                        int // from 1; 0 selects all pages
}

func parseListQuery(q url.Values) listQuery {
	o := listQuery{
		State: q.Get("state"), Kind: q.Get("kind"), Server: strings.TrimSpace(q.Get("server")), Cluster: q.Get("cluster"), Actor: strings.TrimSpace(q.Get("actor")),
		Search: strings.TrimSpace(q.Get("search")), From: q.Get("from"), To: q.Get("to"), Sort: q.Get("sort"), Page: 1,
	}
	if n, err := strconv.Atoi(q.Get("page")); err == nil && n > 1 {
		o.Page = n
	}
	return o
}

// values returns the query parameters, without the page number.
func (o listQuery) values() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"state": o.State, "kind": o.Kind, "server": o.Server, "cluster": o.Cluster, "actor": o.Actor, "search": o.Search, "from": o.From, "to": o.To, "sort": o.Sort,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}

func (o listQuery) address() string {
	q := o.values()
	if o.Page > 1 {
		q.Set("page", strconv.Itoa(o.Page))
	}
	if len(q) == 0 {
		return "/operations"
	}
	return "/operations?" + q.Encode()
}

func (o listQuery) pageURL(page int) string {
	o.Page = page
	return o.address()
}

func (o listQuery) isFiltered() bool {
	q := o.values()
	q.Del("sort")
	return len(q) > 0
}

// sortURL returns the URL that sorts by column, in reverse if the list is already sorted by it.
func (o listQuery) sortURL(column string) string {
	if o.Sort == column {
		column = "-" + column
	}
	o.Sort = column
	return o.pageURL(1)
}

func stateOptions() []page.Option {
	return []page.Option{
		{Value: "", Name: "Any state"},
		{Value: "active", Name: "Active"},
		{Value: "asking", Name: "Needs input"},
		{Value: "failed", Name: "Failed"},
		{Value: "running", Name: "Running"},
		{Value: "waiting", Name: "Waiting"},
		{Value: "pending", Name: "Queued"},
		{Value: "succeeded", Name: "Done"},
		{Value: "cancelled", Name: "Cancelled"},
	}
}

func kindOptions() []page.Option {
	return page.BuildOptions([]page.Option{{Value: "", Name: "Any kind"}}, verb.Kinds(), func(kind string) page.Option { return page.Option{Value: kind, Name: page.KindTitle(kind)} })
}

func (o listQuery) states() []fleet.OperationState {
	switch o.State {
	case "":
		return nil
	case "active":
		return []fleet.OperationState{fleet.Pending, fleet.Running, fleet.Waiting, fleet.Asking}
	}
	return []fleet.OperationState{fleet.OperationState(o.State)}
}

// LoadListPage loads the list of operations. Operations that wait for a person come first, then the newest.
func (s *Site) LoadListPage(r *http.Request) (page.View, error) {
	q := parseListQuery(r.URL.Query())
	if page.ExportFormat(r) != "" {
		q.Page = 0
	}
	d, err := s.loadList(r.Context(), q)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Operations", Section: "/operations", Address: q.address(),
		Body: func([]fleet.LogLine) templ.Component { return listPage(d) },
		Parts: []page.Part{
			{ID: "operations-table", Key: page.HashKey([]any{d.Rows, d.Total, d.Query}), Component: listTable(d)},
			page.NewPart("operations-batch", d.Batch, batchCard),
			{ID: "operations-durations", Key: page.HashKey(d.Durations), Component: durationsCard(d.Durations)},
		},
		ReloadOn: page.MatchTables("operations"),
		Sheet:    func() (page.Sheet, error) { return listSheet(d.Rows), nil }, Commands: listCommands(q),
	}, nil
}

func (s *Site) loadList(ctx context.Context, q listQuery) (d listData, err error) {
	d.Query = q
	query := store.OperationQuery{
		States: q.states(), Kind: q.Kind, ClusterID: q.Cluster, Actor: q.Actor, Search: q.Search, Since: parseDay(q.From), Until: endOfDay(q.To), Sort: q.Sort,
	}
	if q.Page > 0 {
		query.Limit, query.Offset = page.PerPage, (q.Page-1)*page.PerPage
	}

	if q.Server != "" {
		server, err := s.Store.ServerIn(ctx, q.Cluster, q.Server)
		if fleet.KindOf(err) == fleet.NotFound { // it may have left the cluster
			server, err = s.Store.ServerIn(ctx, "", q.Server)
		}
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return d, err
		}
		query.ServerID, d.Server = cmp.Or(server.ID, q.Server), cmp.Or(server.Name, q.Server)
	}

	if d.Batch, err = s.ops.CurrentBatchProgress(ctx); err != nil {
		return d, err
	}
	all, total, err := s.Store.OperationPage(ctx, query)
	if err != nil {
		return d, err
	}

	d.Total = total
	if d.Rows, err = s.ops.OperationRows(ctx, all, page.Names{}); err != nil {
		return d, err
	}
	if d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "Any cluster"}); err != nil {
		return d, err
	}

	if d.Actors, err = s.Store.OperationActors(ctx); err != nil {
		return d, err
	}
	d.Durations, err = s.loadDurations(ctx, all)
	return d, err
}

func listCommands(q listQuery) []page.Command {
	return page.FilteredListCommands("List these operations", "operation list", "GET /api/v1/operations", page.Option{Value: "state", Name: q.State}, page.Option{Value: "kind", Name: q.Kind}, page.Option{Value: "server", Name: q.Server}, page.Option{Value: "cluster", Name: q.Cluster})
}

func listSheet(rows []progress.OperationRow) page.Sheet {
	out := page.Sheet{Name: "operations", Columns: []string{"id", "kind", "state", "server", "cluster", "actor", "begun", "finished", "seconds", "detail"}}
	for _, r := range rows {
		out.Rows = append(out.Rows, []string{
			r.ID, r.Kind, r.Status.Word, r.Server, r.Cluster, r.Actor, page.SheetTime(r.Created), page.SheetTime(r.Finished), sheetSeconds(r.Created, r.Finished), r.Status.Detail,
		})
	}
	return out
}

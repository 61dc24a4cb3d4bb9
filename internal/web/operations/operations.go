package operations

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// operationsData is the page of all operations.
type operationsData struct {
	Query    operationQuery
	Rows     []progress.OperationRow
	Total    int
	Clusters []page.Option
	Actors   []string
	Lately   []latelyData
	Course   progress.BatchProgress // of many installs
	Server   string                 // name of the one that is asked for, "" if none is
}

// choosable says whether the page has operations to choose.
func (d operationsData) choosable() bool {
	return slices.ContainsFunc(d.Rows, func(row progress.OperationRow) bool { return row.CheckboxName != "" })
}

// operationQuery is the address of the page: what is chosen, in which order, which page of it.
type operationQuery struct {
	State, Kind, Server, Cluster, Actor, Search string
	From, To                                    string // days, in UTC
	Sort                                        string
	Page                                        int // from 1; 0 is all of them
}

func operationQueryOf(q url.Values) operationQuery {
	o := operationQuery{
		State: q.Get("state"), Kind: q.Get("kind"), Server: strings.TrimSpace(q.Get("server")), Cluster: q.Get("cluster"), Actor: strings.TrimSpace(q.Get("actor")),
		Search: strings.TrimSpace(q.Get("search")), From: q.Get("from"), To: q.Get("to"), Sort: q.Get("sort"), Page: 1,
	}
	if n, err := strconv.Atoi(q.Get("page")); err == nil && n > 1 {
		o.Page = n
	}
	return o
}

// fields are what the address holds, besides the page.
func (o operationQuery) fields() url.Values {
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

func (o operationQuery) address() string {
	q := o.fields()
	if o.Page > 1 {
		q.Set("page", strconv.Itoa(o.Page))
	}
	if len(q) == 0 {
		return "/operations"
	}
	return "/operations?" + q.Encode()
}

// with is the address with another value for one field, from the first page on.
func (o operationQuery) with(name, value string) string {
	q := o.fields()
	q.Set(name, value)
	return operationQueryOf(q).address()
}

func (o operationQuery) at(page int) string {
	o.Page = page
	return o.address()
}

// narrow says that the page does not show all.
func (o operationQuery) narrow() bool {
	q := o.fields()
	q.Del("sort")
	return len(q) > 0
}

// sorted is the address with another order: backwards if it is the column's already.
func (o operationQuery) sorted(column string) string {
	if o.Sort == column {
		column = "-" + column
	}
	return o.with("sort", column)
}

// direction is what a column's header tells people who cannot see arrows.
func (o operationQuery) direction(column string) string {
	switch o.Sort {
	case column:
		return "ascending"
	case "-" + column:
		return "descending"
	}
	return "none"
}

// operationStates are what the page can be narrowed to.
func operationStates() []page.Option {
	return []page.Option{
		{Value: "", Name: "Any state"},
		{Value: "active", Name: "Not over"},
		{Value: "asking", Name: "Asks"},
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

func (o operationQuery) states() []fleet.OperationState {
	switch o.State {
	case "":
		return nil
	case "active":
		return []fleet.OperationState{fleet.Pending, fleet.Running, fleet.Waiting, fleet.Asking}
	}
	return []fleet.OperationState{fleet.OperationState(o.State)}
}

// List is the page of all operations: what waits for a person first, then the newest.
func (s *Site) List(r *http.Request) (page.View, error) {
	q := operationQueryOf(r.URL.Query())
	if page.ExportFormat(r) != "" {
		q.Page = 0
	}
	d, err := s.operationsData(r.Context(), q)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Operations", Section: "/operations", Address: q.address(),
		Body: func([]fleet.LogLine) templ.Component { return operationsPage(d) },
		Parts: []page.Part{
			{ID: "operations-table", Key: page.HashKey([]any{d.Rows, d.Total, d.Query}), Component: operationsTable(d)},
			page.NewPart("operations-course", d.Course, operationsCourse),
			{ID: "operations-lately", Key: page.HashKey(d.Lately), Component: latelyCard(d.Lately)},
		},
		ReloadOn: page.MatchTables("operations"),
		Sheet:    func() (page.Sheet, error) { return operationsSheet(d.Rows), nil }, Commands: operationsCommands(q),
	}, nil
}

func (s *Site) operationsData(ctx context.Context, q operationQuery) (d operationsData, err error) {
	d.Query = q
	find := store.OperationQuery{
		States: q.states(), Kind: q.Kind, ClusterID: q.Cluster, Actor: q.Actor, Search: q.Search, Since: dayOf(q.From), Until: dayAfter(q.To), Sort: q.Sort,
	}
	if q.Page > 0 {
		find.Limit, find.Offset = page.PerPage, (q.Page-1)*page.PerPage
	}

	if q.Server != "" {
		server, err := s.Store.Server(ctx, q.Server)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return d, err
		}
		find.ServerID, d.Server = cmp.Or(server.ID, q.Server), cmp.Or(server.Name, q.Server)
	}

	if d.Course, err = s.ops.CurrentBatchProgress(ctx); err != nil {
		return d, err
	}
	all, total, err := s.Store.OperationPage(ctx, find)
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
	d.Lately, err = s.lately(ctx, all)
	return d, err
}

func operationsCommands(q operationQuery) []page.Command {
	return page.FilteredListCommands("List these operations", "operation list", "GET /api/v1/operations", page.Option{Value: "state", Name: q.State}, page.Option{Value: "kind", Name: q.Kind}, page.Option{Value: "server", Name: q.Server}, page.Option{Value: "cluster", Name: q.Cluster})
}

func operationsSheet(rows []progress.OperationRow) page.Sheet {
	out := page.Sheet{Name: "operations", Columns: []string{"id", "kind", "state", "server", "cluster", "actor", "begun", "finished", "seconds", "detail"}}
	for _, r := range rows {
		out.Rows = append(out.Rows, []string{
			r.ID, r.Kind, r.Status.Label, r.Server, r.Cluster, r.Actor, page.SheetTime(r.Created), page.SheetTime(r.Finished), sheetSeconds(r.Created, r.Finished), r.Status.Detail,
		})
	}
	return out
}

// latelyData is how long operations of one kind took lately.
type latelyData struct {
	Kind                    string
	Runs                    int
	Fastest, Usual, Slowest string
	Points                  string // of the line, oldest first
	LastX, LastY            string
}

const (
	latelyRuns   = 30
	latelyLeast  = 2 // fewer are no line
	latelyWidth  = 120.0
	latelyHeight = 24.0
)

// lately reads how long the kinds that are among these operations took, in the order of their list.
func (s *Site) lately(ctx context.Context, among []fleet.Operation) ([]latelyData, error) {
	var all []latelyData
	for _, kind := range verb.Kinds() {
		if !slices.ContainsFunc(among, func(op fleet.Operation) bool { return op.Kind == kind }) {
			continue
		}
		runs, err := s.Store.RunTimes(ctx, kind, latelyRuns)
		if err != nil {
			return nil, err
		}
		if len(runs) >= latelyLeast {
			all = append(all, latelyOf(kind, runs))
		}
	}
	return all, nil
}

func latelyOf(kind string, runs []store.RunTime) latelyData {
	var took []time.Duration
	for _, r := range runs {
		took = append(took, r.Duration)
	}
	sorted := slices.Sorted(slices.Values(took))
	d := latelyData{
		Kind: kind, Runs: len(runs), Fastest: page.FormatDuration(sorted[0]), Usual: page.FormatDuration(sorted[len(sorted)/2]), Slowest: page.FormatDuration(sorted[len(sorted)-1]),
	}
	top := max(sorted[len(sorted)-1], time.Second)
	var points []string
	for i, t := range took {
		x := 2 + (latelyWidth-4)*float64(i)/float64(len(took)-1)
		y := latelyHeight - 3 - (latelyHeight-6)*float64(t)/float64(top)
		d.LastX, d.LastY = page.FormatCoordinate(x), page.FormatCoordinate(y)
		points = append(points, d.LastX+","+d.LastY)
	}
	d.Points = strings.Join(points, " ")
	return d
}

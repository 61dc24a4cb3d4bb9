package actions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const (
	bulkForm       = "many"
	maxBulkServers = 1000 // per request; more would take minutes
	maxBulkRows    = 100  // shown and checked
)

// bulkAction is an action on several servers at once.
type bulkAction struct {
	path, title, summary string
	action               string // in the table of package rights
	button               string // with %s for the number of servers
	noun                 string // "server" or "node"
	donePrefix           string // followed by the number of servers
	command              page.Command

	inputs   func(r *http.Request) ([]input, error) // nil if there is nothing to choose
	describe func(v fleet.Server, row *planRow)     // says why a server is left out, or what happens to it
	request  func(r *http.Request) request          // nil unless it is a generated verb, which has a dry run
	validate func(r *http.Request) error            // nil if any input is valid
	// start acts on one server. It returns the zero Operation if the change needs none.
	start func(r *http.Request, actor, id string) (fleet.Operation, error)
}

func (s *Site) bulkActions() []bulkAction {
	return []bulkAction{s.bulkApply(), s.bulkPower(), s.bulkReboot(), s.bulkUncordon(), s.bulkRescue(), s.bulkAssign(), s.bulkVSwitch()}
}

// bulkVerb returns the action that starts v on each server. The form sets only v's main options and the extra ones; fixed
// overrides them.
func (s *Site) bulkVerb(v verb.Verb, fixed map[string]string, extra ...string) bulkAction {
	b := bulkAction{
		path: "/" + v.Path(), action: v.Action(), title: v.Label(), button: v.Page.Button, noun: "node",
		command: page.Command{Label: v.Label(), CLI: v.Command() + " SERVER SERVER", API: "POST /api/v1/servers/SERVER/" + v.Path() + " {}"},
	}
	b.describe = func(server fleet.Server, row *planRow) {
		if !server.IsNode() {
			row.Skipped = "it is not a node"
		}
	}
	b.request = func(r *http.Request) request {
		values := readOptions(v, formValues(r))
		for _, o := range v.OptionList() {
			if !o.Main && !slices.Contains(extra, o.Name) {
				delete(values, o.Name)
			}
		}
		maps.Copy(values, fixed)
		return request{Verb: v, values: values}
	}
	b.start = func(r *http.Request, actor, id string) (fleet.Operation, error) {
		req := b.request(r)
		confirmed, err := s.checkWarningsShown(r, req, id)
		if err != nil {
			return fleet.Operation{}, err
		}
		return s.Operations.Start(r.Context(), actor, v.Kind, id, req.optionsJSON(confirmed.given))
	}
	return b
}

// bulkLoader returns the loader of a bulk action's page.
func (s *Site) bulkLoader(b bulkAction) page.Loader {
	return func(r *http.Request) (view page.View, err error) {
		ids, err := s.SelectedServerIDs(r)
		if err != nil {
			return view, err
		}
		if len(ids) > maxBulkServers {
			return view, fleet.Errorf(fleet.Invalid, "you selected %d servers; the limit is %d", len(ids), maxBulkServers).WithHint("select fewer, for example by location or state")
		}

		if len(ids) == 0 {
			view = page.View{Address: b.path, Body: func([]fleet.LogLine) templ.Component { return emptyBulkPage(b.title) }}
		} else if view, err = s.loadBulkView(r, b, ids); err != nil {
			return view, err
		}
		view.Title, view.Section, view.Crumbs, view.Commands = b.title, "/servers", []page.Crumb{{Name: "Servers", Href: "/servers"}}, []page.Command{b.command}
		return view, nil
	}
}

func (s *Site) loadBulkView(r *http.Request, b bulkAction, ids []string) (view page.View, err error) {
	var d actionData
	if b.inputs != nil {
		if d.Main, err = b.inputs(r); err != nil {
			return view, err
		}
	}
	rows, err := s.loadBulkRows(r.Context(), b, ids)
	if err != nil {
		return view, err
	}

	query := url.Values{"server": ids}
	if r.URL.Query().Get("all") == "true" {
		query = url.Values{"all": {"true"}, "of": {r.URL.Query().Get("of")}}
	}
	d.Form = page.ActionForm{Name: bulkForm, Title: b.title, Summary: b.summary, Post: b.path, Back: "/servers"}
	var refresh time.Duration
	if b.request != nil {
		req := b.request(r)
		d.Form.Refresh = b.path + "?" + query.Encode()
		d.Plan, refresh = s.checkBulk(r, req, rows)
		for _, o := range req.chosenOptions() {
			query.Set(o.Name, req.values[o.Name])
		}
	}

	d.Plan.setBulkRows(rows)
	d.Form.Button = fmt.Sprintf(b.button, fleet.FormatCount(len(d.Plan.EligibleIDs), b.noun))
	if len(d.Plan.EligibleIDs) == 0 {
		d.Form.Button, d.Form.Disabled = b.title, true
	}
	view = newView(r, d, refresh)
	view.Address = b.path + "?" + query.Encode()
	return view, nil
}

// loadBulkRows returns a row for each server, from the records. A row's key is its server's ID.
func (s *Site) loadBulkRows(ctx context.Context, b bulkAction, ids []string) (rows []planRow, err error) {
	servers, err := s.ServersByRef(ctx, ids)
	if err != nil {
		return nil, err
	}
	status, err := s.LoadStanding(ctx)
	if err != nil {
		return nil, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}

	for _, v := range servers {
		row := planRow{Key: v.ID, Name: v.Name, Href: "/servers/" + v.ID, Detail: describeRole(v, clusters[v.Assignment.ClusterID])}
		switch {
		case status.IsBusy(v.ID):
			row.Skipped = page.Quote(page.KindTitle(status.LatestOperation(v.ID).Kind)) + " is running on it"
		case !v.MissingAt.IsZero():
			row.Skipped = "its account no longer lists it"
		default:
			b.describe(v, &row)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// checkBulk adds the dry runs to the rows that are shown, and returns a plan with their verdict.
func (s *Site) checkBulk(r *http.Request, req request, rows []planRow) (p plan, refresh time.Duration) {
	var ids []string
	for _, row := range rows[:min(len(rows), maxBulkRows)] {
		if row.Skipped == "" {
			ids = append(ids, row.Key)
		}
	}
	results, refresh := s.check(r, req.Kind, ids, req.optionsJSON(false))
	var checked []operation.DryRunResult
	for i := range rows {
		if result, ok := results[rows[i].Key]; ok {
			rows[i].addDryRun(result)
			checked = append(checked, result)
		}
	}

	p = plan{Checking: results == nil, Verdict: allClear}
	if p.addWarnings(checked...); len(p.WarningKeys) > 0 {
		p.Verdict = hasWarnings
	}
	if skipped := len(rows) - len(eligibleIDs(rows)); skipped > 0 {
		p.Verdict = fmt.Sprintf("Prechecks: %d of %d skipped", skipped, len(rows))
	}
	return p, refresh
}

func (row *planRow) addDryRun(result operation.DryRunResult) {
	switch q := result.Question; {
	case result.Problem != nil:
		row.Skipped = page.PatternRedactor.Error(result.Problem).Error()
	case q.Text == "":
		row.Skipped = q.Title // what is already the case, if anything
	default:
		row.Detail += " " + withoutWarnings(strings.TrimPrefix(q.Text, q.Title), result)
	}
}

func (p *plan) setBulkRows(rows []planRow) {
	p.Rows, p.EligibleIDs = rows[:min(len(rows), maxBulkRows)], eligibleIDs(rows)
	if more := len(rows) - len(p.Rows); more > 0 {
		p.Notes = []string{"And " + fleet.FormatCount(more, "server") + " more."}
	}
}

func eligibleIDs(rows []planRow) (ids []string) {
	for _, row := range rows {
		if row.Skipped == "" {
			ids = append(ids, row.Key)
		}
	}
	return ids
}

// startBulk acts on each selected server. A rejected server does not stop the others.
func (s *Site) startBulk(w http.ResponseWriter, r *http.Request, b bulkAction) error {
	if !r.PostForm.Has("server") && !r.PostForm.Has("servers") {
		r.PostForm["server"] = r.URL.Query()["server"] // from the button of a cause
	}
	ids := page.SelectedServers(r)
	if err := s.validateBulk(r, b, ids); err != nil {
		return s.RejectForm(w, r, s.bulkLoader(b), err)
	}

	ops, problems := make([]fleet.Operation, len(ids)), make([]error, len(ids))
	var rejected []string
	for i, id := range ids {
		if problems[i] = r.Context().Err(); problems[i] == nil {
			ops[i], problems[i] = b.start(r, access.Actor(r.Context()), id)
		}
		if problems[i] != nil {
			rejected = append(rejected, id)
		}
	}

	if len(rejected) > 0 {
		r.PostForm["server"] = rejected // show only these again
		r.PostForm.Del("servers")
		problems = slices.DeleteFunc(problems, func(err error) bool { return err == nil })
		return s.RejectForm(w, r, withDryRun(s.bulkLoader(b), problems...), page.SummarizeRejections(problems, b.donePrefix, len(ids)-len(rejected)))
	}
	if ops = slices.DeleteFunc(ops, func(op fleet.Operation) bool { return op.ID == "" }); len(ops) > 0 {
		return s.RedirectToRun(w, r, ops...)
	}
	return s.RedirectDone(w, r, "/servers", b.donePrefix+fleet.FormatCount(len(ids), "server"))
}

func (s *Site) validateBulk(r *http.Request, b bulkAction, ids []string) error {
	if len(ids) == 0 || len(ids) > maxBulkServers {
		return fleet.Errorf(fleet.Invalid, "select between 1 and %d servers", maxBulkServers).WithHint("select them on the Servers page")
	}
	var invalid error
	if b.validate != nil {
		invalid = b.validate(r)
	}
	_, gone := s.ServersByRef(r.Context(), ids) // if a server is gone, start nothing
	return cmp.Or(invalid, gone)
}

package operations

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// operationData is the page of one operation.
type operationData struct {
	Title    string
	Run      progress.RunData
	Row      progress.OperationRow
	ParentID string
	Restarts []operation.Restart
	Acts     []fleet.Event // what people did to it
	NotDone  string        // if its step is skipped, "" if it cannot be
	Timeline timelineData
	Rollout  rolloutData
	Log      logFilter
}

// Operation is the page of one operation.
func (s *Site) Operation(r *http.Request) (page.View, error) {
	ctx, id := r.Context(), r.PathValue("id")
	op, err := s.Store.Operation(ctx, id)
	if err != nil {
		return page.View{}, err
	}

	d, err := s.operationData(ctx, op)
	if err != nil {
		return page.View{}, err
	}
	d.Log = logFilterOf(r.URL.Query())
	actions := []any{actionsOf(op), verb.ByKind(op.Kind).DescribeCancel(op), op.Step, op.Question, d.NotDone}
	return page.View{
		Title: d.Title, Section: "/operations", Crumbs: []page.Crumb{{Name: "Operations", Href: "/operations"}}, Address: "/operations/" + id + d.Log.query(), LogOperation: id, RenderLogLine: progress.LogLine,
		Body: func(lines []fleet.LogLine) templ.Component { return operationPage(d, lines) },
		Parts: []page.Part{
			{ID: "operation-head", Key: page.HashKey([]any{d.Row, d.Title}), Component: operationHead(d)},
			{ID: "operation-stop", Key: page.HashKey(d.Run.StopData()), Component: operationStop(d.Run)},
			{ID: "operation-facts", Key: page.HashKey(d.Row), Component: operationFacts(d)},
			{ID: "operation-steps", Key: d.Run.Key(), Component: runList(d.Run)},
			{ID: "operation-actions", Key: page.HashKey(actions), Component: operationActions(d)},
			page.NewPart("operation-nodes", d.Rollout, rolloutCard),
			page.NewPart("operation-restarts", d.Restarts, restartsCard),
			page.NewPart("operation-acts", d.Acts, actsCard),
			page.NewPart("operation-timeline", d.Timeline, timelineCard),
		},
		ReloadOn: func(c store.Change) bool {
			return c.Table == "events" || c.Table == "servers" && c.ID == op.ServerID
		},
		Sheet: func() (page.Sheet, error) { return stepsSheet(op), nil }, Commands: operationCommands(op, d.NotDone != "", d.Run.Recovery.Similar), Scripts: []string{"log.js"},
	}, nil
}

func (s *Site) operationData(ctx context.Context, op fleet.Operation) (d operationData, err error) {
	rows, err := s.ops.OperationRows(ctx, []fleet.Operation{op}, page.Names{})
	if err != nil {
		return d, err
	}
	d = operationData{Title: rows[0].Title(), Row: rows[0], ParentID: op.ParentID, NotDone: s.Operations.SkipConsequence(op)}
	if d.Run, err = s.ops.LoadRunData(ctx, op); err != nil {
		return d, err
	}
	if d.Run.Recovery, err = s.ops.LoadRecovery(ctx, op, "/operations/"+op.ID); err != nil {
		return d, err
	}
	lines, err := s.Store.OperationLog(ctx, op.ID, 0, 0)
	if err != nil {
		return d, err
	}
	if d.Restarts, err = s.Operations.Restarts(ctx, op.ID, lines); err != nil {
		return d, err
	}
	if d.Acts, err = s.Store.Events(ctx, store.EventFilter{Subject: "operation", TargetID: op.ID, Limit: actsShown}); err != nil {
		return d, err
	}
	if d.Rollout, err = s.rolloutData(ctx, op); err != nil {
		return d, err
	}
	d.Timeline, err = s.timeline(ctx, op, d.Restarts)
	return d, err
}

// actsShown is how many of the latest acts of people a page has.
const actsShown = 10

// actorTitle says who asked for something, and by what.
func actorTitle(actor string) string {
	switch actor {
	case "admin":
		return "admin, with the password"
	case "talos-manager":
		return "Talos Manager, by itself"
	case "":
		return "nobody known"
	}
	return "API token " + actor
}

func stepsSheet(op fleet.Operation) page.Sheet {
	out := page.Sheet{Name: "steps-" + op.ID, Columns: []string{"step", "state", "attempts", "started", "finished", "seconds", "error"}}
	for _, step := range op.Steps {
		out.Rows = append(out.Rows, []string{
			step.Name, string(step.State), strconv.Itoa(step.Attempts), page.SheetTime(step.StartedAt), page.SheetTime(step.FinishedAt), sheetSeconds(step.StartedAt, step.FinishedAt), step.Error,
		})
	}
	return out
}

func operationCommands(op fleet.Operation, skippable bool, alike []progress.StopRow) []page.Command {
	all := []page.Command{
		{Label: "Show it", CLI: "operation show " + op.ID, API: "GET /api/v1/operations/" + op.ID},
		{Label: "Follow its log", CLI: "operation logs " + op.ID + " --follow", API: "GET /api/v1/operations/" + op.ID + "/follow"},
	}
	can := actionsOf(op)

	if op.State == fleet.Asking {
		answer := op.Question.ExampleAnswer()
		if answer == "" {
			answer = "ANSWER"
		}
		all = append(all, page.Command{
			Label: "Answer it", CLI: "operation approve " + op.ID + " --answer " + page.ShellQuote(answer),
			API: "POST /api/v1/operations/" + op.ID + `/approve {"answer": ` + jsonWord(answer) + "}",
		})
	}

	if can.Cancel {
		all = append(all, page.Command{Label: "Cancel it", CLI: "operation cancel " + op.ID, API: "POST /api/v1/operations/" + op.ID + "/cancel"})
	}
	if len(alike) > 1 && op.State == fleet.Failed {
		all = append(all, page.Command{Label: "Retry all that stopped for the same reason", CLI: "operation retry " + op.ID + " --alike", API: `POST /api/v1/operations/retry {"operations": ["` + strings.Join(progress.OperationIDs(alike), `", "`) + `"]}`})
	}

	if can.Retry {
		all = append(all, page.Command{Label: "Retry it", CLI: "operation retry " + op.ID, API: "POST /api/v1/operations/" + op.ID + "/retry"})
	}
	if skippable {
		all = append(all, page.Command{
			Label: "Skip its step", CLI: "operation skip " + op.ID + " --step " + page.ShellQuote(op.Step),
			API: "POST /api/v1/operations/" + op.ID + `/skip {"step": ` + jsonWord(op.Step) + "}",
		})
	}

	return all
}

func jsonWord(text string) string {
	word, err := json.Marshal(text)
	if err != nil {
		return `""` // of a string it never fails
	}
	return string(word)
}

func sheetSeconds(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return strconv.FormatFloat(to.Sub(from).Seconds(), 'f', 1, 64)
}

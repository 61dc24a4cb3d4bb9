package operations

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stepsData is the view model of an operation's details: the times of its steps, its whole log, and who changed it.
type stepsData struct {
	Title    string
	Row      progress.OperationRow
	Run      progress.RunData
	Restarts []operation.Restart
	Audit    []fleet.Event
	Timeline timelineData
	Log      logFilter
}

const maxAuditEvents = 10

// LoadStepsPage loads the details of an operation.
func (s *Site) LoadStepsPage(r *http.Request) (page.View, error) {
	op, err := s.Store.Operation(r.Context(), r.PathValue("id"))
	if err != nil {
		return page.View{}, err
	}
	d, err := s.loadSteps(r.Context(), op)
	if err != nil {
		return page.View{}, err
	}

	d.Log = parseLogFilter(r.URL.Query())
	return page.View{
		Title: "Steps", Section: "/operations", Crumbs: []page.Crumb{listCrumb, {Name: d.Title, Href: operationURL(op.ID)}}, Address: stepsURL(op.ID) + d.Log.query(),
		Body: func(lines []fleet.LogLine) templ.Component { return stepsPage(d, lines) },
		Parts: []page.Part{
			page.NewPart("operation-facts", d.Row, operationFacts),
			{ID: "operation-steps", Key: d.Run.Key(), Component: stepsCard(d.Run)},
			page.NewPart("operation-restarts", d.Restarts, restartsCard),
			page.NewPart("operation-audit", d.Audit, auditCard),
			page.NewPart("operation-timeline", d.Timeline, timelineCard),
		},
		LogOperation: op.ID, RenderLogLine: progress.LogLine, Scripts: []string{"log.js"}, ReloadOn: page.MatchTables("events"),
		Sheet: func() (page.Sheet, error) { return stepsSheet(op), nil }, Commands: operationCommands(op, false, nil),
	}, nil
}

func (s *Site) loadSteps(ctx context.Context, op fleet.Operation) (d stepsData, err error) {
	if d.Row, d.Title, err = s.describe(ctx, op); err != nil {
		return d, err
	}
	if d.Run, err = s.ops.LoadRunData(ctx, op); err != nil {
		return d, err
	}
	lines, err := s.Store.OperationLog(ctx, op.ID, 0, 0)
	if err != nil {
		return d, err
	}
	if d.Restarts, err = s.Operations.Restarts(ctx, op.ID, lines); err != nil {
		return d, err
	}
	if d.Audit, err = s.Store.Events(ctx, store.EventFilter{Subject: "operation", TargetID: op.ID, Limit: maxAuditEvents}); err != nil {
		return d, err
	}
	d.Timeline, err = s.loadTimeline(ctx, op, d.Restarts)
	return d, err
}

func stepsURL(id string) string { return operationURL(id) + "/steps" }

// describeActor names an actor and how it logged in.
func describeActor(actor string) string {
	switch actor {
	case "admin":
		return "admin (password login)"
	case "talos-manager":
		return "Talos Manager (automatic)"
	case "":
		return "unknown"
	}
	return "API token " + actor
}

// summarizeRestarts returns the number of restarts and their total cost.
func summarizeRestarts(all []operation.Restart) string {
	cost := 0
	for _, r := range all {
		cost += r.Cost
	}
	text := fleet.FormatCount(len(all), "restart")
	if cost == 0 {
		return text + "; not rate limited"
	}
	return fmt.Sprintf("%s, using %d of the account's 50 resets per hour", text, cost)
}

func formatRestartCost(r operation.Restart) string {
	if r.Cost == 0 {
		return "uses no resets"
	}
	return "uses " + fleet.FormatCount(r.Cost, "reset")
}

func stepsSheet(op fleet.Operation) page.Sheet {
	out := page.Sheet{
		Name: "steps-" + op.ID, Title: "steps",
		Columns: []string{"step", "state", "attempts", "started", "finished", "seconds", "error", "skipped"},
	}
	for _, step := range op.Steps {
		out.Rows = append(out.Rows, []string{
			step.Name, string(step.State), strconv.Itoa(step.Attempts), page.SheetTime(step.StartedAt), page.SheetTime(step.FinishedAt), sheetSeconds(step.StartedAt, step.FinishedAt), step.Error,
			strconv.FormatBool(step.WasSkipped()),
		})
	}
	return out
}

func sheetSeconds(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return strconv.FormatFloat(to.Sub(from).Seconds(), 'f', 1, 64)
}

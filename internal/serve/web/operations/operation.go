package operations

import (
	"context"
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/store"
)

// operationData is the view model of the run of one operation, which may have children.
type operationData struct {
	Heading  heading
	Row      progress.OperationRow
	Run      progress.RunData
	Stops    []progress.StopData
	Next     nextSteps
	Nodes    nodeList
	Controls controls
	Parent   page.Option // URL and title; zero if it has no parent
	Log      logFilter

	BackupKey    page.Part
	ServerIsGone bool // a destroyed server keeps its name, but not its page
}

// controls holds the folded forms below the steps or nodes.
type controls struct {
	ID         string
	Step       string
	SkipLoss   string // what is not done if Step is skipped; "" if it cannot be
	CancelLoss string // what a cancel leaves behind; "" if it cannot be cancelled
	Cancelling bool
	Pending    []page.Option // nodes that can be left out
}

var listCrumb = page.Crumb{Name: "Operations", Href: "/operations"}

func operationURL(id string) string { return "/operations/" + id }

// LoadOperationPage loads the run of one operation.
func (s *Site) LoadOperationPage(r *http.Request) (page.View, error) {
	op, err := s.Store.Operation(r.Context(), r.PathValue("id"))
	if err != nil {
		return page.View{}, err
	}
	filter, isRollout := parseLogFilter(r.URL.Query()), verb.ByKind(op.Kind).IsRollout()
	isOrder := op.Kind == verb.Order.Kind
	if (isRollout || isOrder) && filter.query() != "" {
		return page.View{}, page.RedirectError{To: stepsURL(op.ID) + filter.query()}
	}
	if isOrder {
		return page.View{}, page.RedirectError{To: page.RunURL(op)}
	}
	d, err := s.loadOperation(r.Context(), op)
	if err != nil {
		return page.View{}, err
	}
	if err := s.loadBackup(r.Context(), op, &d); err != nil {
		return page.View{}, err
	}

	d.Log = filter
	v := page.View{
		Title: d.Heading.Title, Section: "/operations", Crumbs: []page.Crumb{listCrumb}, Address: operationURL(op.ID) + filter.query(),
		Body: func(lines []fleet.LogLine) templ.Component { return operationPage(d, lines) },
		Parts: append(runParts(d.Heading, d.Stops, d.Next, d.Nodes),
			page.Part{ID: "operation-steps", Key: page.HashKey([]any{d.showsSteps(), d.Run.Key()}), Component: runSteps(d)},
			page.NewPart("operation-controls", d.Controls, controlPanels), d.BackupKey,
		),
		ReloadOn: func(c store.Change) bool {
			return c.Table == "events" || c.Table == "servers" && c.ID == op.ServerID || (c.Table == "clusters" || c.Table == "backups") && c.ID == op.ClusterID
		},
		Sheet:    func() (page.Sheet, error) { return stepsSheet(op), nil },
		Commands: operationCommands(op, d.Controls.SkipLoss != "", d.Run.Recovery.Similar),
	}
	if !isRollout {
		v.LogOperation, v.RenderLogLine, v.Scripts = op.ID, progress.LogLine, []string{"log.js"}
	}
	return v, nil
}

func (d operationData) showsSteps() bool { return d.Nodes.Title == "" || repeatsNodes(d.Run.Op) }

func (s *Site) loadOperation(ctx context.Context, op fleet.Operation) (d operationData, err error) {
	var title string
	if d.Row, title, err = s.describe(ctx, op); err != nil {
		return d, err
	}
	if op.ServerID != "" {
		n, err := s.Store.CountServers(ctx, store.ServerFilter{IDs: []string{op.ServerID}, IncludeMissing: true})
		if err != nil {
			return d, err
		}
		d.ServerIsGone = n == 0
	}
	if d.Parent, err = s.loadParentLink(ctx, op); err != nil {
		return d, err
	}
	if d.Run, err = s.ops.LoadRunData(ctx, op); err != nil {
		return d, err
	}
	if d.Run.Recovery, err = s.ops.LoadRecovery(ctx, op, operationURL(op.ID)); err != nil {
		return d, err
	}
	if d.Stops, err = s.loadOperationStops(ctx, d.Run); err != nil {
		return d, err
	}
	rollout, err := s.loadRollout(ctx, op)
	if err != nil {
		return d, err
	}

	d.Heading, d.Controls = stepsHeading(title, op), s.newControls(ctx, op, rollout.Pending)
	rollout.updateHeading(&d.Heading, op)
	d.Heading.Buttons = allowedButtons(ctx, op, d.Heading.Buttons)
	d.Heading.showQuestion(d.Stops)
	if rollout.listsNodes(op) {
		if d.Nodes, err = s.loadNodeList(ctx, fleet.FormatCount(len(rollout.Nodes), "node"), rollout.Nodes); err != nil {
			return d, err
		}
	}
	if d.Heading.Status.Tone == page.Working && !repeatsNodes(op) {
		d.Nodes.TimeLeft = d.Run.Rate
	}

	if op.State == fleet.Succeeded {
		d.Next, err = s.loadNextSteps(ctx, op, rollout.Nodes)
	}
	return d, err
}

func (s *Site) loadParentLink(ctx context.Context, op fleet.Operation) (page.Option, error) {
	if op.ParentID == "" {
		return page.Option{}, nil
	}
	parents, err := s.Store.OperationsByID(ctx, []string{op.ParentID})
	if err != nil || len(parents) == 0 { // it may have been pruned
		return page.Option{}, err
	}
	_, title, err := s.describe(ctx, parents[0])
	return page.Option{Value: operationURL(op.ParentID), Name: title}, err
}

// loadOperationStops returns the operation's own question or failure, or else the questions of its descendants.
func (s *Site) loadOperationStops(ctx context.Context, run progress.RunData) ([]progress.StopData, error) {
	op := run.Op
	switch op.State {
	case fleet.Asking, fleet.Failed, fleet.Cancelled:
		return []progress.StopData{run.StopData()}, nil
	case fleet.Succeeded:
		return nil, nil
	}

	asking, err := s.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Asking}, ClusterID: op.ClusterID})
	if err != nil {
		return nil, err
	}
	var parentIDs []string
	for _, other := range asking {
		if other.ParentID != "" {
			parentIDs = append(parentIDs, other.ParentID)
		}
	}
	parents, err := s.Store.OperationsByID(ctx, parentIDs)
	if err != nil {
		return nil, err
	}

	// An upgrade of Talos may have an upgrade of Kubernetes as its child, which has children of its own.
	return s.loadStops(ctx, slices.DeleteFunc(asking, func(other fleet.Operation) bool {
		i := indexOf(parents, other.ParentID)
		return i < 0 || parents[i].ID != op.ID && parents[i].ParentID != op.ID
	}), operationURL(op.ID))
}

func (s *Site) newControls(ctx context.Context, op fleet.Operation, pending []page.Option) controls {
	c := controls{ID: op.ID, Step: op.Step, Cancelling: isCancelling(op)}
	if page.May(ctx, "leave-out", op.ClusterID) {
		c.Pending = pending
	}
	if loss := s.Operations.SkipConsequence(op); loss != "" && page.WhomToAskToContinue(ctx, op.ID) == "" {
		c.SkipLoss = loss
	}
	if canCancel(op) && page.May(ctx, "cancel-operation", op.ClusterID) {
		c.CancelLoss = verb.ByKind(op.Kind).DescribeCancel(op)
	}
	return c
}

// allowedButtons removes the buttons of a roll-out that the viewer may not press. Every operator may stop one, but to resume it
// needs the right to start it.
func allowedButtons(ctx context.Context, op fleet.Operation, all []button) []button {
	return slices.DeleteFunc(all, func(b button) bool {
		return !page.MayPost(ctx, b.URL) || b.URL == operationURL(op.ID)+"/resume" && page.WhomToAskToContinue(ctx, op.ID) != ""
	})
}

// isCancelling reports whether op was cancelled and is still cleaning up.
func isCancelling(op fleet.Operation) bool {
	return !op.State.IsFinal() && op.CurrentStep().State == fleet.Cancelled
}

func canCancel(op fleet.Operation) bool { return !op.State.IsFinal() && !isCancelling(op) }

package installs

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
)

// installsData is several installs side by side.
type installsData struct {
	Chosen     []string // operations that were asked for; none: those that run, and those that ended lately
	Course     progress.BatchProgress
	Cards      []installCard
	Alike      []progress.StopData     // those of them that stopped for one reason, or ask one thing
	Bootstraps []progress.OperationRow // of their clusters, the newest of each
}

// installCard is one install.
type installCard struct {
	Op     fleet.Operation // with its steps
	Run    progress.RunData
	Row    progress.OperationRow
	Phases []cardPhase
}

// cardPhase is how far an install is with a stretch of its steps.
type cardPhase struct {
	Name     string
	Status   page.Status
	From, To time.Time // To is zero while it lasts
	Now      bool
}

// Installs is the page of several installs.
func (s *Site) Installs(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := installsData{Chosen: r.URL.Query()["operation"]}
	all, err := s.chosenInstalls(ctx, d.Chosen)
	if err != nil {
		return page.View{}, err
	}
	if d.Course, err = s.ops.SummarizeBatch(ctx, all); err != nil {
		return page.View{}, err
	}
	if len(all) >= progress.MinBatchSize {
		return s.installsOfMany(r, d, all)
	}
	if err := s.installCards(ctx, &d, all); err != nil {
		return page.View{}, err
	}
	if err := s.bootstraps(ctx, &d); err != nil {
		return page.View{}, err
	}
	return installsView(d, installParts(d)), nil
}

func installsView(d installsData, parts []page.Part) page.View {
	return page.View{
		Title: "Installs", Section: "/operations", Crumbs: []page.Crumb{{Name: "Operations", Href: "/operations"}}, Address: progress.InstallsURL(d.Chosen...),
		Body: func([]fleet.LogLine) templ.Component { return installsPage(d) }, Parts: parts, ReloadOn: page.MatchTables("servers"),
		Sheet:    func() (page.Sheet, error) { return installsSheet(d.Cards), nil },
		Commands: installsSame(d),
	}
}

// chosenInstalls are the operations that were asked for, or those that go on and ended lately, oldest first.
func (s *Site) chosenInstalls(ctx context.Context, ids []string) ([]fleet.Operation, error) {
	if len(ids) == 0 {
		all, err := s.ops.ListCurrentBatch(ctx)
		slices.Reverse(all)
		return all, err
	}
	var all []fleet.Operation
	for _, id := range ids {
		op, err := s.Store.Operation(ctx, id)
		if err != nil {
			return nil, err
		}
		all = append(all, op)
	}
	return all, nil
}

func (s *Site) installCards(ctx context.Context, d *installsData, all []fleet.Operation) error {
	for i, op := range all {
		if len(op.Steps) > 0 {
			continue
		}
		var err error
		if all[i], err = s.Store.Operation(ctx, op.ID); err != nil { // with its steps
			return err
		}
	}

	rows, err := s.ops.OperationRows(ctx, all, page.Names{})
	if err != nil {
		return err
	}
	for i, op := range all {
		run, err := s.ops.LoadRunData(ctx, op)
		if err != nil {
			return err
		}
		run.Recovery.BackURL = progress.InstallsURL(d.Chosen...)
		if run.Recovery.Checksum, err = s.Operations.SuspectChecksum(ctx, op); err != nil {
			return err
		}
		d.Cards = append(d.Cards, installCard{Op: op, Run: run, Row: rows[i], Phases: cardPhases(op)})
	}

	return s.alikeInstalls(ctx, d, all)
}

// alikeInstalls finds those that one button helps together.
func (s *Site) alikeInstalls(ctx context.Context, d *installsData, all []fleet.Operation) error {
	slices.Reverse(all)
	stops, err := s.Operations.GroupStopped(ctx, all)
	if err != nil {
		return err
	}
	stops = slices.DeleteFunc(stops, func(stop operation.StopGroup) bool { return len(stop.Operations) < 2 })
	above := map[string]bool{}
	for _, stop := range stops {
		for _, id := range stop.IDs() {
			above[id] = true
		}
	}
	for i := range d.Cards {
		d.Cards[i].Run.Recovery.InGroupBox = above[d.Cards[i].Op.ID]
	}
	d.Alike, err = s.ops.LoadStops(ctx, stops, progress.InstallsURL(d.Chosen...))
	return err
}

// bootstraps reads how etcd of the clusters does: workers wait for it.
func (s *Site) bootstraps(ctx context.Context, d *installsData) error {
	var all []fleet.Operation
	seen := map[string]bool{"": true}
	for _, c := range d.Cards {
		if seen[c.Op.ClusterID] {
			continue
		}
		seen[c.Op.ClusterID] = true
		last, err := s.Store.Operations(ctx, store.OperationFilter{Kind: verb.Bootstrap.Kind, ClusterID: c.Op.ClusterID, Limit: 1})
		if err != nil {
			return err
		}
		all = append(all, last...)
	}
	var err error
	d.Bootstraps, err = s.ops.OperationRows(ctx, all, page.Names{})
	return err
}

// cardPhases says how far an install is, phase by phase.
func cardPhases(op fleet.Operation) []cardPhase {
	all := make([]cardPhase, len(install.Phases()))
	steps := make([][]fleet.OperationStep, len(all))
	for _, step := range op.Steps {
		i := verb.InstallPhaseIndex(step.Name)
		steps[i] = append(steps[i], step)
	}
	for i, name := range install.Phases() {
		all[i] = cardPhaseOf(name, steps[i])
		all[i].Now = !op.State.IsFinal() && all[i].Status.Tone != page.Ok && slices.ContainsFunc(steps[i], func(s fleet.OperationStep) bool { return s.Name == op.Step })
	}
	return all
}

func cardPhaseOf(name string, steps []fleet.OperationStep) cardPhase {
	p := cardPhase{Name: name, Status: page.Status{Label: "To do"}}
	done := 0
	for _, step := range steps {
		if p.From.IsZero() || !step.StartedAt.IsZero() && step.StartedAt.Before(p.From) {
			p.From = step.StartedAt
		}
		if step.FinishedAt.After(p.To) {
			p.To = step.FinishedAt
		}
		if step.State == fleet.Succeeded || step.State == fleet.Skipped {
			done++
		} else if step.State != fleet.Pending {
			p.Status = page.StepStatus(step)
		}
	}

	switch {
	case len(steps) > 0 && done == len(steps):
		p.Status = page.Status{Tone: page.Ok, Label: "Done", Detail: ""}
		if page.DescribeSkippedSteps(fleet.Operation{Steps: steps}) != "" {
			p.Status = page.Status{Tone: page.Skipped, Label: "Done in part", Detail: ""}
		}
	case p.Status.Tone == "" && done > 0: // between two steps
		p.Status = page.Status{Tone: page.Working, Label: "Running", Detail: ""}
	}

	if p.Status.Tone == page.Working || p.Status.Tone == page.Attention {
		p.To = time.Time{}
	}
	return p
}

// installParts are the cards, each by itself.
func installParts(d installsData) []page.Part {
	ids := make([]string, 0, len(d.Cards))
	for _, c := range d.Cards {
		ids = append(ids, c.Op.ID)
	}
	parts := []page.Part{
		{ID: "installs-head", Key: page.HashKey([]any{d.Course, d.Bootstraps}), Component: installsHead(d)},
		{ID: "installs-alike", Key: page.HashKey(d.Alike), Component: progress.StopsCard("installs-alike", d.Alike)},
		{ID: "installs", Key: page.HashKey(ids), Component: installsGrid(d)},
	}
	for _, c := range d.Cards {
		parts = append(parts, page.Part{ID: "install-" + c.Op.ID, Key: c.Run.Key(), ParentID: "installs", Component: installPiece(c)})
	}
	return parts
}

func installsSheet(cards []installCard) page.Sheet {
	out := page.Sheet{Name: "installs", NoFooterLink: true, Columns: []string{"server", "cluster", "state", "step", "waiting for", "question", "error", "begun", "finished", "id"}}
	for _, c := range cards {
		finished := ""
		if !c.Op.FinishedAt.IsZero() {
			finished = c.Op.FinishedAt.UTC().Format(time.RFC3339)
		}
		out.Rows = append(out.Rows, []string{
			c.Row.Server, c.Row.Cluster, string(c.Op.State), c.Op.Step, c.Op.WaitingFor, c.Op.Question.Text, c.Op.Error,
			c.Op.CreatedAt.UTC().Format(time.RFC3339), finished, c.Op.ID,
		})
	}
	return out
}

func installsSame(d installsData) []page.Command {
	all := []page.Command{{Label: "List the installs that run", CLI: "operation list --kind server.install --state active", API: "GET /api/v1/operations?kind=server.install&state=active"}}
	for _, c := range d.Cards[:min(len(d.Cards), 3)] {
		all = append(all, page.Command{Label: "Follow " + c.Row.Server, CLI: "operation logs " + c.Op.ID + " --follow", API: "GET /api/v1/operations/" + c.Op.ID + "/follow"})
	}
	return all
}

package installs

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// installsData is the page that follows installs.
type installsData struct {
	Chosen     []string // ids from the address; empty for the current and recent installs
	Progress   progress.BatchProgress
	Order      orderData
	Cards      []installCard
	Stops      []progress.StopData     // installs that stopped for the same reason, or ask the same question
	Bootstraps []progress.OperationRow // the newest of each cluster
	Result     installResult

	Causes, Checklist page.Part // of their cluster; hidden until all are done
}

// installCard is one install.
type installCard struct {
	Op     fleet.Operation // with its steps
	Run    progress.RunData
	Row    progress.OperationRow
	Phases []phaseProgress
}

// LoadInstallsPage loads the page that follows installs. An order stands for the installs of its Cloud servers.
func (s *Site) LoadInstallsPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := installsData{Chosen: r.URL.Query()["operation"]}
	all, err := s.loadInstalls(ctx, d.Chosen)
	if err != nil {
		return page.View{}, err
	}
	if len(all) == 1 && all[0].Kind == verb.Order.Kind {
		if d.Order, all, err = s.loadOrder(ctx, all[0]); err != nil {
			return page.View{}, err
		}
	}
	counted := slices.Concat(all, d.Order.standIns)
	if d.Progress, err = s.ops.SummarizeBatch(ctx, counted); err != nil {
		return page.View{}, err
	}
	d.Progress.TimeLeft = cmp.Or(d.Order.timeLeft, d.Progress.TimeLeft)
	if err := s.loadResult(ctx, &d, counted); err != nil {
		return page.View{}, err
	}
	if len(counted) >= progress.MinBatchSize {
		return s.loadManyInstalls(r, d, all)
	}
	if err := s.loadCards(ctx, &d, all); err != nil {
		return page.View{}, err
	}
	if err := s.loadBootstraps(ctx, &d); err != nil {
		return page.View{}, err
	}
	return installsView(d, installParts(d)), nil
}

// installsView returns the page with the given parts below its head.
func installsView(d installsData, parts []page.Part) page.View {
	parts = append([]page.Part{
		{ID: "installs-head", Key: page.HashKey([]any{d.Progress, d.Bootstraps, d.Result.Done}), Component: installsHead(d)},
		page.NewPart("installs-result", d.Result, resultCard),
		d.Causes,
		d.Checklist,
		page.NewPart("installs-order", d.Order, orderSection),
		{ID: "installs-stops", Key: page.HashKey(d.Stops), Component: progress.StopsCard("installs-stops", d.Stops)},
	}, parts...)
	return page.View{
		Title: "Installs", Section: "/operations", Crumbs: []page.Crumb{{Name: "Operations", Href: "/operations"}}, Address: progress.InstallsURL(d.Chosen...),
		Body: func([]fleet.LogLine) templ.Component { return installsPage(d) }, Parts: parts,
		ReloadOn: func(c store.Change) bool {
			return page.MatchTables("servers", "clusters", "orders")(c) || records.AffectsChecklist(c)
		},
		RefreshInterval: page.CauseRefreshInterval,
		Sheet:           func() (page.Sheet, error) { return installsSheet(d.Cards), nil },
		Commands:        installsCommands(d),
	}
}

// loadInstalls returns the operations with these ids, or else the current and recent installs, oldest first.
func (s *Site) loadInstalls(ctx context.Context, ids []string) ([]fleet.Operation, error) {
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

func (s *Site) loadCards(ctx context.Context, d *installsData, all []fleet.Operation) error {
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
		if run.Recovery.Checksum, err = s.InstallOps.SuspectChecksum(ctx, op); err != nil {
			return err
		}
		d.Cards = append(d.Cards, installCard{Op: op, Run: run, Row: rows[i], Phases: summarizePhases(op)})
	}

	return s.loadSharedStops(ctx, d, all)
}

// loadSharedStops finds the stopped installs that can share one box.
func (s *Site) loadSharedStops(ctx context.Context, d *installsData, all []fleet.Operation) error {
	slices.Reverse(all)
	stops, err := s.Operations.GroupStopped(ctx, all)
	if err != nil {
		return err
	}
	stops = slices.DeleteFunc(stops, func(stop operation.StopGroup) bool { return len(stop.Operations) < 2 })
	shared := map[string]bool{}
	for _, stop := range stops {
		for _, id := range stop.IDs() {
			shared[id] = true
		}
	}
	for i := range d.Cards {
		d.Cards[i].Run.Recovery.InGroupBox = shared[d.Cards[i].Op.ID]
	}
	d.Stops, err = s.ops.LoadStops(ctx, stops, progress.InstallsURL(d.Chosen...))
	return err
}

// loadBootstraps reads the etcd bootstrap of each cluster, because workers wait for it.
func (s *Site) loadBootstraps(ctx context.Context, d *installsData) error {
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

// installParts returns the live parts. Each card is its own part.
func installParts(d installsData) []page.Part {
	ids := lists.Map(d.Cards, func(c installCard) string { return c.Op.ID })
	parts := []page.Part{
		{ID: "installs", Key: page.HashKey(ids), Component: installsGrid(d)},
	}
	for _, c := range d.Cards {
		parts = append(parts, page.Part{ID: "install-" + c.Op.ID, Key: c.Run.Key(), ParentID: "installs", Component: installSection(c)})
	}
	return parts
}

func installsSheet(cards []installCard) page.Sheet {
	out := page.Sheet{Name: "installs", NoFooterLink: true, Columns: []string{"server", "cluster", "state", "step", "waiting for", "question", "error", "begun", "finished", "id"}}
	for _, c := range cards {
		out.Rows = append(out.Rows, []string{
			c.Row.Server, c.Row.Cluster, string(c.Op.State), c.Op.Step, c.Op.WaitingFor, c.Op.Question.Text, c.Op.Error,
			page.SheetTime(c.Op.CreatedAt), page.SheetTime(c.Op.FinishedAt), c.Op.ID,
		})
	}
	return out
}

func installsCommands(d installsData) []page.Command {
	all := []page.Command{{Label: "List active installs", CLI: "operation list --kind server.install --state active", API: "GET /api/v1/operations?kind=server.install&state=active"}}
	for _, c := range d.Cards[:min(len(d.Cards), 3)] {
		all = append(all, page.Command{Label: "Follow " + c.Row.Server, CLI: "operation logs " + c.Op.ID + " --follow", API: "GET /api/v1/operations/" + c.Op.ID + "/follow"})
	}
	return all
}

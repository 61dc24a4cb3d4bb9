package home

import (
	"context"
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	maxRunningRows    = 5
	maxAdministrators = 5 // that a person without a role is sent to
)

// overview is the data of the first page. Its size does not depend on the number of servers.
type overview struct {
	Causes           []condition.Cause
	ConfigsUnchecked bool             // the records have changed since the machine configs were last rendered
	All              []clusterSummary // the most urgent first
	Clusters         clusterList      // the part of All that the page shows
	Running          runningWork
	Checklist        page.Part
	Changed          []records.HistoryEntry
	Guide            guide
}

// runningWork is the unfinished work that has no card among the causes.
type runningWork struct {
	Installs progress.BatchProgress // many installs share one bar
	Rows     []progress.OperationRow
	Omitted  int
}

// Overview loads the first page.
func (s *Site) Overview(r *http.Request) (page.View, error) {
	if !page.MayAnywhere(r.Context(), "list-clusters") {
		return s.loadNoRolePage(r.Context())
	}
	d, err := s.loadOverview(r)
	if err != nil {
		return page.View{}, err
	}
	if !page.IsStream(r) {
		for _, c := range slices.Concat(d.Clusters.Lines, d.Clusters.Healthy) {
			s.Reconciler.RequestCheckup(c.ID)
		}
	}

	parts := []page.Part{
		page.NewPart("overview-head", newHeading(d.Causes, d.All, s.oldestCheck(d.All)), overviewHead),
		page.CausesPart(d.Causes, ""),
		page.NewPart("overview-guide", d.Guide, guideCard),
		page.NewPart("overview-active", d.Running, runningCard),
		page.NewPart("overview-clusters", d.Clusters, clustersCard),
		d.Checklist,
		records.ChangesPart(d.Changed, "/events"),
		page.NewPart("overview-configs", d.ConfigsUnchecked, uncheckedConfigsHint),
	}
	isShown := page.MatchTables("servers", "clusters", "accounts", "configs", "layers", "budgets", "events", "hours")
	return page.View{
		Title: "Overview", Section: "/", Address: "/",
		Body:            func([]fleet.LogLine) templ.Component { return overviewPage(parts) },
		Parts:           parts,
		ReloadOn:        func(c store.Change) bool { return isShown(c) || records.AffectsChecklist(c) },
		RefreshInterval: page.CauseRefreshInterval,
		Sheet:           func() (page.Sheet, error) { return clusterSheet(d.All), nil },
		Commands: []page.Command{
			{Label: "List the clusters", CLI: "cluster list", API: "GET /api/v1/clusters"},
			{Label: "List active operations", CLI: "operation list --state active", API: "GET /api/v1/operations?state=pending,running,waiting,asking"},
			{Label: "Check all nodes for config drift", CLI: "plan --running", API: `POST /api/v1/plan {"running": true}`},
		},
	}, nil
}

func (s *Site) loadNoRolePage(ctx context.Context) (page.View, error) {
	administrators, err := s.Store.PeopleWith(ctx, rights.Level{Role: rights.Administrator}, rights.Everywhere)
	body := noRolePage(access.Actor(ctx), administrators)
	return page.View{Title: "Overview", Section: "/", Address: "/", Body: func([]fleet.LogLine) templ.Component { return body }}, err
}

func (s *Site) loadOverview(r *http.Request) (d overview, err error) {
	ctx := r.Context()
	clusters, err := s.Store.Clusters(ctx)
	if err != nil {
		return d, err
	}
	accounts, err := s.Store.Accounts(ctx)
	if err != nil {
		return d, err
	}

	if d.Causes, err = s.FleetCauses(ctx); err != nil {
		return d, err
	}
	if d.All, err = s.loadClusterSummaries(ctx, clusters, d.Causes); err != nil {
		return d, err
	}
	d.Clusters = s.newClusterList(ctx, d.All)
	if err := s.addUsageAndCost(ctx, &d.Clusters); err != nil {
		return d, err
	}
	if err := s.addStrips(ctx, d.Clusters.Lines); err != nil {
		return d, err
	}

	budgets, err := s.loadBudgetCauses(ctx, accounts)
	if err != nil {
		return d, err
	}
	obstacles, err := s.loadInstallObstacles(ctx)
	if err != nil {
		return d, err
	}
	configs, checked, err := s.loadConfigCauses(r, countServers(d.All))
	if err != nil {
		return d, err
	}
	d.Causes, d.ConfigsUnchecked = slices.Concat(d.Causes, budgets, configs, obstacles), !checked

	if d.Running, err = s.loadRunningWork(ctx, d.Causes); err != nil {
		return d, err
	}
	if len(budgets) > 0 {
		d.Running.Installs.TimeLeft = "" // an estimate could contradict the card, which says when the budget is back
	}
	if d.Checklist, err = s.ChecklistPart(ctx, clusters...); err != nil {
		return d, err
	}
	if d.Changed, err = s.LoadHistory(ctx, records.HistoryFilter{Limit: records.RecentChanges}); err != nil {
		return d, err
	}

	if !slices.ContainsFunc(d.All, func(c clusterSummary) bool { return c.hasRun }) && page.May(ctx, "add-account", rights.Everywhere) {
		d.Guide, err = s.loadGuide(ctx, accounts)
	}
	return d, err
}

// loadRunningWork omits the children of roll-outs, which the row of their parent covers.
func (s *Site) loadRunningWork(ctx context.Context, causes []condition.Cause) (work runningWork, err error) {
	if work.Installs, err = s.ops.CurrentBatchProgress(ctx); err != nil {
		return work, err
	}
	all, err := s.Store.Operations(ctx, store.OperationFilter{States: []fleet.OperationState{fleet.Pending, fleet.Running, fleet.Waiting}})
	if err != nil {
		return work, err
	}
	all = slices.DeleteFunc(work.Installs.OmitBatchInstalls(all), func(op fleet.Operation) bool {
		return op.ParentID != "" || slices.ContainsFunc(causes, func(c condition.Cause) bool { return c.OperationID == op.ID })
	})

	shown := all[:min(len(all), maxRunningRows)]
	work.Omitted = len(all) - len(shown)
	work.Rows, err = s.ops.OperationRows(ctx, shown, page.Names{})
	return work, err
}

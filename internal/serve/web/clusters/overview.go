package clusters

import (
	"context"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LoadOverviewPage loads the first tab of a cluster. With ?ask=now it also queries the nodes, which takes seconds.
func (s *Site) LoadOverviewPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	base := "/clusters/" + f.Cluster.ID
	if r.URL.Query().Has("at") && !page.IsStream(r) { // earlier releases had the 30 days here
		return page.View{}, page.RedirectError{To: base + "/history?" + r.URL.RawQuery}
	}
	q := parseOverviewQuery(r, base)
	charts, err := s.loadUsage(ctx, f.Cluster.ID, q)
	if err != nil {
		return page.View{}, err
	}
	facts, err := s.loadKeyFacts(ctx, f.Cluster, charts.Current)
	if err != nil {
		return page.View{}, err
	}
	cloud, err := s.loadCloudData(ctx, f, facts.Cost)
	if err != nil {
		return page.View{}, err
	}
	nodes, err := s.loadNodeList(ctx, f, q, cloud.poolsByServer(), charts.Current.Time)
	if err != nil {
		return page.View{}, err
	}
	history, err := s.LoadHistory(ctx, records.HistoryFilter{ClusterID: f.Cluster.ID, Limit: records.RecentChanges})
	if err != nil {
		return page.View{}, err
	}
	checklist, err := s.ChecklistPart(ctx, f.Cluster)
	if err != nil {
		return page.View{}, err
	}
	extensions, err := s.ClusterExtensionsPart(ctx, f.Cluster)
	if err != nil {
		return page.View{}, err
	}

	var report *nodeReport
	if page.WantsFreshQuery(r) {
		answers, err := health.Inspect(ctx, s.Operations, f.Cluster.ID)
		if err != nil {
			return page.View{}, err
		}
		report = newNodeReport(answers)
	}

	parts := []page.Part{
		page.NewPart("cluster-facts", facts, keyFactsCard), charts.Part(), checklist,
		page.NewPart("cluster-nodes", nodes, nodesCard), page.NewPart("cluster-cloud", cloud, cloudCards),
		extensions, records.ChangesPart(history, base+"/history"),
	}
	v := f.view("", overviewTab(report, parts), parts...)
	v.ReloadOn = func(c store.Change) bool {
		return reloadOn("events", "orders", "worker_groups")(c) || records.AffectsChecklist(c)
	}
	v.Sheet = func() (page.Sheet, error) { return s.loadNodeSheet(r, f) }
	if report != nil {
		v.Address += "?ask=now"
		v.Sheet = func() (page.Sheet, error) { return report.sheet(f.Cluster.Name), nil }
	} else {
		v.Address = charts.Address(charts.Path)
	}
	v.Commands = overviewCommands(f.Cluster.Name)
	return v, nil
}

func overviewCommands(name string) []page.Command {
	return []page.Command{
		{Label: "Show the cluster and its servers", CLI: "cluster show " + name, API: "GET /api/v1/clusters/" + name},
		{Label: "Check its nodes, etcd and Kubernetes API", CLI: "cluster health " + name, API: "GET /api/v1/clusters/" + name + "/health"},
		{Label: "List its servers", CLI: "server list --cluster " + name, API: "GET /api/v1/servers?cluster=" + name},
		{Label: "Show the usage of its nodes", CLI: "cluster top " + name, API: "GET /api/v1/clusters/" + name + "/usage"},
	}
}

func (s *Site) loadUsage(ctx context.Context, clusterID string, q overviewQuery) (page.UsageHistory, error) {
	h := page.UsageHistory{Path: q.withoutRange(), Range: q.Range, Disabled: s.Store.SamplingDisabled()}
	current, err := s.Store.ClusterUsages(ctx)
	if err != nil {
		return h, err
	}
	h.Current, h.Unsampled = current[clusterID].Usage, current[clusterID].Unsampled
	h.Samples, err = s.Store.UsageHistory(ctx, clusterID, q.Range)
	return h, err
}

type keyFacts struct {
	ClusterID, Endpoint string
	Pods                *int
	LastBackup          time.Time
	Cost                client.ClusterCost
}

func (s *Site) loadKeyFacts(ctx context.Context, c fleet.Cluster, now client.Usage) (keyFacts, error) {
	costs, err := s.Manager.Costs(ctx)
	if err != nil {
		return keyFacts{}, err
	}
	facts := keyFacts{ClusterID: c.ID, Endpoint: c.Endpoint, Pods: now.Pods, Cost: costs.Of(c.ID)}
	facts.LastBackup, err = s.Store.LastBackupTime(ctx, c.ID)
	return facts, err
}

// loadNodeSheet returns the servers of the cluster for export. The page itself only asks whether there is a row.
func (s *Site) loadNodeSheet(r *http.Request, f frame) (page.Sheet, error) {
	filter := store.ServerFilter{ClusterID: f.Cluster.ID, IncludeMissing: true, WithoutFacts: true, Sort: "role"}
	if page.ExportFormat(r) == "" && len(f.nodes) > 0 {
		filter = store.ServerFilter{IDs: []string{f.nodes[0].Sample.ID}, IncludeMissing: true, WithoutFacts: true}
	}
	nodes, err := s.Store.Servers(r.Context(), filter)
	sheet := page.Sheet{Name: f.Cluster.Name + "-servers", Title: "nodes", Columns: []string{"name", "node", "state", "role", "location", "address", "private address", "product"}}
	for _, n := range nodes {
		sheet.Rows = append(sheet.Rows, []string{
			n.Name, n.Hostname(), f.status.ServerCondition(n).Word, string(n.Assignment.Role), n.Location, n.Address(), n.Assignment.PrivateIP, n.Product,
		})
	}
	return sheet, err
}

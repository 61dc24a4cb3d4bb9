package clusters

import (
	"net/http"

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
	nodes, err := s.loadNodeList(ctx, f)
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
	cloud, err := s.loadCloudPart(ctx, f)
	if err != nil {
		return page.View{}, err
	}
	base := "/clusters/" + f.Cluster.ID
	strip, openDay, err := s.LoadStripPart(r, records.StripSubject{ClusterID: f.Cluster.ID, Since: f.Cluster.BootstrappedAt, URL: base, HistoryURL: base + "/history"})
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

	changes := records.ChangesPart(history, base+"/history")
	v := f.view("", overviewTab(nodes, strip, cloud, extensions, checklist, changes, report),
		strip, cloud, extensions, checklist, page.NewPart("cluster-nodes", nodes, nodesCard), changes)
	v.ReloadOn = func(c store.Change) bool {
		return reloadOn("events", "hours", "orders", "worker_groups")(c) || records.AffectsChecklist(c)
	}
	v.Sheet = func() (page.Sheet, error) { return s.loadNodeSheet(r, f) }
	if report != nil {
		v.Address += "?ask=now"
		v.Sheet = func() (page.Sheet, error) { return report.sheet(f.Cluster.Name), nil }
	} else {
		v.Address += openDay
	}
	name := f.Cluster.Name
	v.Commands = []page.Command{
		{Label: "Show the cluster and its servers", CLI: "cluster show " + name, API: "GET /api/v1/clusters/" + name},
		{Label: "Check its nodes, etcd and Kubernetes API", CLI: "cluster health " + name, API: "GET /api/v1/clusters/" + name + "/health"},
		{Label: "List its servers", CLI: "server list --cluster " + name, API: "GET /api/v1/servers?cluster=" + name},
	}
	return v, nil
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

package clusters

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// LoadListPage loads the list of clusters.
func (s *Site) LoadListPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	all, err := s.Store.Clusters(ctx)
	if err != nil {
		return page.View{}, err
	}

	rows, err := s.loadClusterRows(ctx, all)
	if err != nil {
		return page.View{}, err
	}
	return page.View{
		Title: "Clusters", Section: "/clusters", Address: "/clusters",
		Body:  func([]fleet.LogLine) templ.Component { return listPage(rows) },
		Parts: []page.Part{page.NewPart("clusters-table", rows, clustersTable)}, ReloadOn: page.MatchTables("clusters", "servers"),
		Sheet: func() (page.Sheet, error) { return clusterSheet(rows), nil },
		Commands: []page.Command{
			{Label: "List the clusters", CLI: "cluster list", API: "GET /api/v1/clusters"},
			{Label: "Create a cluster", CLI: "cluster create NAME --endpoint https://HOST:6443", API: `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443"}`},
		},
	}, nil
}

func clusterSheet(rows []records.ClusterRow) page.Sheet {
	out := page.Sheet{Name: "clusters", Columns: []string{"name", "endpoint", "state", "detail", "control planes", "ready control planes", "workers", "ready workers", "sites", "talos", "kubernetes", "created"}}
	for _, row := range rows {
		out.Rows = append(out.Rows, []string{
			row.Name, row.Endpoint, row.Status.Word, row.Status.Detail, strconv.Itoa(row.ControlPlanes), strconv.Itoa(row.ReadyControlPlanes),
			strconv.Itoa(row.Workers), strconv.Itoa(row.ReadyWorkers), strings.Join(row.Sites, " "), row.Talos, row.Kubernetes, row.Created.UTC().Format(time.RFC3339),
		})
	}
	return out
}

func (s *Site) loadClusterRows(ctx context.Context, all []fleet.Cluster) ([]records.ClusterRow, error) {
	rows := make([]records.ClusterRow, 0, len(all))
	status, err := s.LoadStanding(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := s.Store.NodeGroups(ctx, "", page.MaxNodeRows)
	if err != nil {
		return nil, err
	}
	byCluster := records.GroupByCluster(groups)
	for _, c := range all {
		rows = append(rows, records.NewClusterRow(c, byCluster[c.ID], status))
	}
	slices.SortFunc(rows, records.CompareByUrgency)
	return rows, nil
}

package clusters

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

type listData struct {
	Rows              []records.ClusterRow
	Configs           []page.Option
	Schematics        []page.Option
	VSwitches         []page.Option
	Versions          manage.VersionChoices
	DefaultTalos      string
	SuggestedEndpoint string // "" if no free server looks like a control plane
}

// LoadListPage loads the list of clusters, with the form that creates one.
func (s *Site) LoadListPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := listData{Versions: s.KnownVersions(), DefaultTalos: s.Manager.DefaultTalos(ctx)}
	all, err := s.Store.Clusters(ctx)
	if err != nil {
		return page.View{}, err
	}

	if d.Rows, err = s.loadClusterRows(ctx, all); err != nil {
		return page.View{}, err
	}
	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return page.View{}, err
	}

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"}); err != nil {
		return page.View{}, err
	}
	if d.VSwitches, err = s.VSwitchOptions(ctx, "", ""); err != nil {
		return page.View{}, err
	}

	free, err := s.Store.Servers(ctx, store.ServerFilter{Unassigned: true, WithoutFacts: true, Limit: page.PerPage})
	if err != nil {
		return page.View{}, err
	}
	d.SuggestedEndpoint = records.SuggestEndpoint(free)
	return page.View{
		Title: "Clusters", Section: "/clusters", Address: "/clusters",
		Body:  func([]fleet.LogLine) templ.Component { return listPage(d) },
		Parts: []page.Part{page.NewPart("clusters-table", d.Rows, clustersTable)}, ReloadOn: page.MatchTables("clusters", "servers"),
		Sheet: func() (page.Sheet, error) { return clusterSheet(d.Rows), nil },
		Commands: []page.Command{
			{Label: "List the clusters", CLI: "cluster list", API: "GET /api/v1/clusters"},
			{Label: "Create a cluster", CLI: "cluster create NAME --endpoint https://HOST:6443", API: `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443"}`},
			{Label: "Create a cluster with existing secrets", CLI: "cluster create NAME --endpoint https://HOST:6443 --secrets @secrets.yaml", API: `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443", "secrets": "…"}`},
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

// CreateCluster creates a cluster. If the form has the secrets of an existing one, it continues with the takeover of its nodes.
func (s *Site) CreateCluster(w http.ResponseWriter, r *http.Request) error {
	text, err := readUpload(r)
	if err != nil {
		return s.RejectForm(w, r, s.LoadListPage, err)
	}
	n, err := field.ReadForm[client.NewCluster](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadListPage, err)
	}
	n.Secrets = string(text)
	n.Firewall = field.IsTrue(r.PostFormValue("firewall")) && text == nil // the box is ticked from the start, and would refuse secrets
	c, taken, err := takeover.FromConfig(r.Context(), s.Manager, access.Actor(r.Context()), n, strings.TrimSpace(r.PostFormValue("suggested")))
	if err != nil {
		return s.RejectForm(w, r, s.LoadListPage, err)
	}
	if text != nil {
		return s.redirectToAdoption(w, r, c, taken)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID, "Created "+c.Name+". Add its nodes now")
}

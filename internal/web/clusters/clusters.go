package clusters

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// clustersData is the page of all clusters.
type clustersData struct {
	Rows       []records.ClusterRow
	Configs    []page.Option
	Schematics []page.Option
	VSwitches  []page.Option
	Offers     manage.VersionChoices
	Talos      string // of a new cluster that names no version
	Suggested  string // endpoint of the first server that could be a control plane, "" if there is none
}

// List is the page of all clusters.
func (s *Site) List(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := clustersData{Offers: s.Manager.ListVersions(ctx), Talos: s.Manager.DefaultTalos(ctx)}
	all, err := s.Store.Clusters(ctx)
	if err != nil {
		return page.View{}, err
	}

	if d.Rows, err = s.clusterRows(r, all); err != nil {
		return page.View{}, err
	}
	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return page.View{}, err
	}

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"}); err != nil {
		return page.View{}, err
	}
	if d.VSwitches, err = s.vswitchOptions(r); err != nil {
		return page.View{}, err
	}

	free, err := s.Store.Servers(ctx, store.ServerFilter{Unassigned: true, WithoutFacts: true, Limit: page.PerPage})
	if err != nil {
		return page.View{}, err
	}
	d.Suggested = records.SuggestEndpoint(free)
	return page.View{
		Title: "Clusters", Section: "/clusters", Address: "/clusters",
		Body:  func([]fleet.LogLine) templ.Component { return clustersPage(d) },
		Parts: []page.Part{page.NewPart("clusters-table", d.Rows, clustersTable)}, ReloadOn: page.MatchTables("clusters", "servers"),
		Sheet: func() (page.Sheet, error) { return clusterSheet(d.Rows), nil },
		Commands: []page.Command{
			{Label: "List the clusters", CLI: "cluster list", API: "GET /api/v1/clusters"},
			{Label: "Create a cluster", CLI: "cluster create NAME --endpoint https://HOST:6443", API: `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443"}`},
		},
	}, nil
}

// clusterSheet is the table of clusters for other programs.
func clusterSheet(rows []records.ClusterRow) page.Sheet {
	out := page.Sheet{Name: "clusters", Columns: []string{"name", "endpoint", "state", "detail", "control planes", "ready control planes", "workers", "ready workers", "sites", "talos", "kubernetes", "created"}}
	for _, row := range rows {
		out.Rows = append(out.Rows, []string{
			row.Name, row.Endpoint, row.Status.Label, row.Status.Detail, strconv.Itoa(row.ControlPlanes), strconv.Itoa(row.ReadyControlPlanes),
			strconv.Itoa(row.Workers), strconv.Itoa(row.ReadyWorkers), strings.Join(row.Sites, " "), row.Talos, row.Kubernetes, row.Created.UTC().Format(time.RFC3339),
		})
	}
	return out
}

func (s *Site) vswitchOptions(r *http.Request) ([]page.Option, error) {
	all, err := s.Store.VSwitches(r.Context(), "")
	out := []page.Option{{Value: "", Name: "None"}}
	for _, v := range all {
		if v.MissingAt.IsZero() {
			out = append(out, page.Option{Value: v.ID, Name: v.Name})
		}
	}
	return out, err
}

func (s *Site) clusterRows(r *http.Request, all []fleet.Cluster) ([]records.ClusterRow, error) {
	rows := make([]records.ClusterRow, 0, len(all))
	standing, err := s.LoadStanding(r.Context())
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		nodes, err := s.Store.Servers(r.Context(), store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
		if err != nil {
			return nil, err
		}
		rows = append(rows, records.NewClusterRow(c, nodes, standing))
	}
	slices.SortFunc(rows, records.CompareByUrgency)
	return rows, nil
}

// CreateCluster keeps a new cluster.
func (s *Site) CreateCluster(w http.ResponseWriter, r *http.Request) error {
	text, err := s.broughtText(r)
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	n, err := field.ReadForm[client.NewCluster](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	n.Secrets = string(text)
	c, taken, err := s.Manager.TakeOverCluster(r.Context(), access.Actor(r.Context()), n, strings.TrimSpace(r.PostFormValue("suggested")))
	if err != nil {
		return s.RejectForm(w, r, s.List, err)
	}
	if text != nil {
		return s.tookOver(w, r, c, taken)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID, "Created "+c.Name+": assign servers to it now")
}

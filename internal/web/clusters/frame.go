package clusters

import (
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// frame is what all tabs of a cluster share: the header, the causes and the tab bar. A tab's loader calls loadFrame, and then view.
type frame struct {
	Cluster fleet.Cluster // without its secrets

	header header
	causes []condition.Cause
}

type header struct {
	Row               records.ClusterRow
	Talos, Kubernetes records.Version
	Actions           []page.Action
	Bootstrapped      bool
}

type tab struct{ path, name string }

func tabs() []tab {
	return []tab{{"", "Overview"}, {"/history", "History"}, {"/backups", "Backups"}, {"/access", "Access"}, {"/settings", "Settings"}}
}

// loadFrame reads the cluster that r names. When a person opens the page, it also requests a health check, whose result arrives
// by the page's stream.
func (s *Site) loadFrame(r *http.Request) (f frame, err error) {
	ctx := r.Context()
	if f.Cluster, err = s.Store.Cluster(ctx, r.PathValue("ref")); err != nil {
		return f, err
	}
	f.Cluster.Secrets, f.Cluster.AcceptedSecrets = nil, nil
	c := f.Cluster
	if !strings.HasPrefix(r.URL.Path, page.LivePrefix+"/") {
		s.Reconciler.RequestCheckup(c.ID)
	}

	nodes, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return f, err
	}
	status, err := s.LoadStanding(ctx)
	if err != nil {
		return f, err
	}
	f.header = header{
		Row: records.NewClusterRow(c, nodes, status), Actions: page.Actions(access.Actor(ctx), page.Subject{Cluster: &c}),
		Bootstrapped: !c.BootstrappedAt.IsZero(),
	}
	f.header.Talos, f.header.Kubernetes = s.Site.ClusterVersions(ctx, c)
	f.causes, err = manage.LoadCauses(ctx, s.Store, c.ID)
	return f, err
}

// view returns the page of the tab at path, with body below the tab bar. parts are the live parts of body.
func (f frame) view(path string, body templ.Component, parts ...page.Part) page.View {
	c := f.Cluster
	head, causes := page.NewPart("cluster-head", f.header, clusterHeader), page.CausesPart(f.causes, c.ID)
	v := page.View{
		Title: c.Name, Section: "/clusters", Crumbs: []page.Crumb{{Name: "Clusters", Href: "/clusters"}}, Address: "/clusters/" + c.ID + path,
		Body: func([]fleet.LogLine) templ.Component {
			return templ.Join(head.Component, causes.Component, tabBar(c.ID, path), body)
		},
		Parts: append([]page.Part{head, causes}, parts...), ReloadOn: reloadOn(),
	}
	for _, t := range tabs()[1:] {
		if t.path == path {
			v.Title, v.Crumbs = t.name, append(v.Crumbs, page.Crumb{Name: c.Name, Href: "/clusters/" + c.ID})
		}
	}
	return v
}

// reloadOn matches changes to the tables that the frame shows, and to a tab's own tables.
func reloadOn(tables ...string) func(store.Change) bool {
	return page.MatchTables(append(tables, "clusters", "servers")...)
}

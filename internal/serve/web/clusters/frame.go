package clusters

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// frame is what all tabs of a cluster share: the header, the causes and the tab bar. A tab's loader calls loadFrame, and then view.
type frame struct {
	Cluster fleet.Cluster // without its secrets

	header header
	causes []condition.Cause
	nodes  []store.NodeGroup // one for each server, unless there are more than page.MaxSquares
	status manage.FleetStatus
	orders []fleet.Order // the open ones
}

type header struct {
	Row               records.ClusterRow
	Sentence          string           // follows the status and its duration
	Cause             *condition.Cause // replaces Sentence, to show its time on the reader's clock; may be nil
	Talos, Kubernetes records.Version
	Actions           []page.Action
	Bootstrapped      bool
}

func tabs() []page.Tab {
	return []page.Tab{
		{Name: "Overview"},
		{Name: "History", Path: "/history"},
		{Name: "Backups", Path: "/backups"},
		{Name: "Add-ons", Path: "/addons"},
		{Name: "Firewall", Path: "/firewall"},
		{Name: "Access", Path: "/access"},
		{Name: "Settings", Path: "/settings"},
	}
}

// loadFrame reads the cluster that r names. When a person opens the page, it also requests a health check, whose result arrives
// by the page's stream.
func (s *Site) loadFrame(r *http.Request) (f frame, err error) {
	ctx := r.Context()
	if f.Cluster, err = s.loadCluster(r); err != nil {
		return f, err
	}
	if !page.IsStream(r) {
		s.Reconciler.RequestCheckup(f.Cluster.ID)
	}

	loadGroups := func(ctx context.Context) ([]store.NodeGroup, error) {
		return s.Store.NodeGroups(ctx, f.Cluster.ID, page.MaxSquares)
	}
	if f.nodes, err = s.nodeGroups.GetKeyed(ctx, s.Store, f.Cluster.ID, time.Minute, loadGroups); err != nil {
		return f, err
	}
	if f.status, err = s.LoadStanding(ctx); err != nil {
		return f, err
	}
	if f.causes, err = manage.LoadCauses(ctx, s.Store, f.Cluster.ID); err != nil {
		return f, err
	}
	owners, err := s.ExtensionOwners(ctx)
	if err != nil {
		return f, err
	}
	if f.orders, err = s.Store.Orders(ctx, store.OrderFilter{ClusterID: f.Cluster.ID, Open: true}); err != nil {
		return f, err
	}
	f.header = s.loadHeader(ctx, f, owners[f.Cluster.ID])
	return f, nil
}

// loadCluster reads the cluster that r names, without its secrets.
func (s *Site) loadCluster(r *http.Request) (fleet.Cluster, error) {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	c.Secrets, c.AcceptedSecrets = nil, nil
	return c, err
}

func (s *Site) loadHeader(ctx context.Context, f frame, hasExtension bool) header {
	c, row := f.Cluster, records.NewClusterRow(f.Cluster, f.nodes, f.status)
	h := header{
		Row: row, Sentence: describeState(row), Actions: page.Actions(ctx, page.Subject{Cluster: &c, HasExtension: hasExtension, HasOrder: len(f.orders) > 0}),
		Bootstrapped: !c.BootstrappedAt.IsZero(),
	}
	if i := slices.IndexFunc(f.causes, func(cause condition.Cause) bool { return strings.HasPrefix(h.Sentence, cause.Fact) }); i >= 0 {
		h.Cause = &f.causes[i]
	}
	h.Talos, h.Kubernetes = s.ClusterVersions(ctx, c)
	h.Talos.Running, h.Kubernetes.Running = describeTalos(row, f.nodes), row.KubernetesVersions()
	return h
}

// describeState returns the reason for a cluster's status. For a healthy cluster, it says how much can fail.
func describeState(row records.ClusterRow) string {
	detail := row.Status.Detail
	if detail != "" {
		detail = strings.TrimSuffix(detail, ".") + "." // not fleet.AsSentence: it may begin with a name
	}
	if row.Code != condition.Healthy {
		return detail
	}

	ready, all := row.ReadyControlPlanes+row.ReadyWorkers, row.Size()
	text := fmt.Sprintf("%d of %d nodes %s ready", ready, all, fleet.Plural(ready, "is", "are"))
	if ready == all {
		text = fleet.Plural(all, "Its node is ready", fmt.Sprintf("All %d nodes are ready", all))
	}
	running, voters := row.Health.CountVoters()
	switch spare := running - (voters/2 + 1); {
	case spare > 0:
		text += fmt.Sprintf(", and etcd can lose %d of its %d members", spare, voters)
	case spare == 0:
		text += ", but etcd cannot lose a member"
	}
	return strings.TrimSpace(text + ". " + detail)
}

// describeTalos returns the cluster's Talos version. If its nodes differ, it counts them: "v1.14.1 on 214, v1.14.0 on 86".
func describeTalos(row records.ClusterRow, nodes []store.NodeGroup) string {
	counts := map[string]int{}
	for _, g := range nodes {
		if g.Sample.IsNode() && g.Sample.TalosVersion != "" {
			counts[g.Sample.TalosVersion] += g.Count
		}
	}
	if len(counts) < 2 {
		return row.TalosVersions()
	}

	var parts []string
	for _, version := range slices.Backward(slices.SortedFunc(maps.Keys(counts), fleet.CompareNames)) {
		parts = append(parts, fmt.Sprintf("%s on %d", version, counts[version]))
	}
	return strings.Join(parts, ", ")
}

// view returns the page of the tab at path, with body below the tab bar. parts are the live parts of body.
func (f frame) view(path string, body templ.Component, parts ...page.Part) page.View {
	c := f.Cluster
	head, causes := page.NewPart("cluster-head", f.header, clusterHeader), page.CausesPart(f.causes, c.ID)
	v := page.View{
		Title: c.Name, Section: "/clusters", Crumbs: crumbs(c)[:1], Address: "/clusters/" + c.ID + path,
		Body: func([]fleet.LogLine) templ.Component {
			return templ.Join(head.Component, causes.Component, page.TabBar("cluster-tabs", "Cluster sections", "/clusters/"+c.ID, tabs(), path), body)
		},
		Parts: append([]page.Part{head, causes}, parts...), ReloadOn: reloadOn(), RefreshInterval: page.CauseRefreshInterval,
	}
	for _, t := range tabs()[1:] {
		if t.Path == path {
			v.Title, v.Crumbs = t.Name, crumbs(c)
		}
	}
	return v
}

// actionView returns the page of an action on c. It has no frame, and is not live.
func actionView(c fleet.Cluster, form page.ActionForm, body templ.Component, commands ...page.Command) page.View {
	return page.View{
		Title: form.Title, Section: "/clusters", Crumbs: crumbs(c), Address: form.Post, Commands: commands,
		Body: func([]fleet.LogLine) templ.Component { return body },
	}
}

func crumbs(c fleet.Cluster) []page.Crumb {
	return []page.Crumb{{Name: "Clusters", Href: "/clusters"}, {Name: c.Name, Href: "/clusters/" + c.ID}}
}

// reloadOn matches changes to the tables that the frame shows, and to a tab's own tables.
func reloadOn(tables ...string) func(store.Change) bool {
	return page.MatchTables(append(tables, "clusters", "servers")...)
}

package installs

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serversData is the wizard's first page: the servers, their roles and their cluster.
type serversData struct {
	selection // Servers are the rows: the servers that the request names, or a page of the list

	List         *serverList // nil if the request names servers
	Roles        []fleet.Role
	Cluster      fleet.Cluster // zero for a new one
	FixedCluster bool          // the address names the cluster
	Clusters     []page.Option
	ClusterNames page.Names
	New          records.ClusterDefaults
}

// serverList describes the list of all servers that are not nodes.
type serverList struct {
	Filter    records.ServerFilter
	Matching  int
	All       int
	Locations []page.Option
}

// maxUnfiltered is the number of servers up to which the list has no filter.
const maxUnfiltered = 12

// LoadServersPage loads the wizard's first page.
func (s *Site) LoadServersPage(r *http.Request) (page.View, error) {
	ctx, q := r.Context(), page.RequestValues(r)
	refs := page.SelectedServers(r)
	filter, err := url.ParseQuery(q.Get("list"))
	switch {
	case err != nil:
		return page.View{}, fleet.Errorf(fleet.Invalid, "read the server filter: %w", err)
	case q.Has("list"): // a rejected form returns to the list that it came from
		refs = nil
	default:
		filter = q
	}

	var d serversData
	if d.selection, err = s.loadSelection(ctx, refs); err != nil {
		return page.View{}, err
	}
	clusterRef := filter.Get("cluster")
	if err := s.loadClusterChoice(ctx, &d, clusterRef); err != nil {
		return page.View{}, err
	}
	if len(d.Servers) == 0 {
		if err := s.loadServerList(ctx, &d, filter); err != nil {
			return page.View{}, err
		}
	}
	hasPlanes, err := s.hasControlPlanes(ctx, d.Cluster, d.Servers)
	d.Roles = fleet.DefaultRoles(d.Servers, hasPlanes)

	address := serversURL(serversPath, refs)
	if d.List != nil {
		address = d.listURL(d.List.Filter.Page)
	}
	return page.View{
		Title: d.title(), Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: address,
		Body:     func([]fleet.LogLine) templ.Component { return serversPage(d) },
		Scripts:  []string{"servers.js", "install.js"},
		Commands: []page.Command{{Label: "List unassigned servers", CLI: "server list --unassigned", API: "GET /api/v1/servers?unassigned=true"}},
	}, err
}

// loadClusterChoice reads the clusters and proposes one: the cluster ref, else the servers' cluster, else the only one.
// Without a cluster or servers, the wizard is a step of "Create cluster", and proposes a new one.
func (s *Site) loadClusterChoice(ctx context.Context, d *serversData, ref string) error {
	all, err := s.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	d.Clusters = page.BuildOptions([]page.Option{{Value: "", Name: "New cluster"}}, all, func(c fleet.Cluster) page.Option { return page.Option{Value: c.ID, Name: c.Name} })
	d.ClusterNames = page.OptionNames(d.Clusters[1:])
	if !page.MayPost(ctx, "/clusters") {
		d.Clusters = d.Clusters[1:]
	}

	if d.FixedCluster = ref != "" && ref != records.Unassigned; d.FixedCluster {
		d.Cluster, err = s.Store.Cluster(ctx, ref)
		return err
	}
	id, _ := commonCluster(d.Servers)
	joinsOnly := len(all) == 1 && (len(d.Servers) > 0 || !page.MayPost(ctx, "/clusters"))
	if i := slices.IndexFunc(all, func(c fleet.Cluster) bool { return c.ID == id || joinsOnly }); i >= 0 {
		d.Cluster = all[i]
	}

	d.New, err = s.LoadClusterDefaults(ctx, all)
	return err
}

func parseListFilter(q url.Values) records.ServerFilter {
	f := records.ParseServerFilter(q)
	return records.ServerFilter{Search: f.Search, Location: f.Location, Sort: "name", Page: f.Page}
}

// candidateFilter selects the servers that match f and are not nodes.
func candidateFilter(f records.ServerFilter) store.ServerFilter {
	filter := f.StoreFilter()
	filter.States = []fleet.State{fleet.Known, fleet.Broken}
	return filter
}

func (s *Site) loadServerList(ctx context.Context, d *serversData, q url.Values) (err error) {
	list := &serverList{Filter: parseListFilter(q)}
	if d.Servers, err = s.Store.Servers(ctx, candidateFilter(list.Filter)); err != nil {
		return err
	}
	if list.Matching, err = s.Store.CountServers(ctx, candidateFilter(list.Filter)); err != nil {
		return err
	}
	if list.All, err = s.Store.CountServers(ctx, candidateFilter(records.ServerFilter{})); err != nil {
		return err
	}
	list.Locations, err = s.LocationOptions(ctx)
	d.List = list
	return err
}

func (d serversData) title() string {
	switch {
	case d.FixedCluster:
		return "Add nodes to " + d.Cluster.Name
	case len(d.ClusterNames) == 0:
		return "New cluster"
	}
	return "Install Talos"
}

// createURL returns the form that orders Cloud servers for the wizard's cluster.
func (d serversData) createURL() string {
	if d.Cluster.ID == "" {
		return page.CreateServersPath + "?new=true"
	}
	return page.CreateServersPath + "?cluster=" + d.Cluster.ID
}

// listQuery returns the query of page n of the list.
func (d serversData) listQuery(n int) url.Values {
	q := d.List.Filter.Query()
	if d.FixedCluster {
		q.Set("cluster", d.Cluster.ID)
	}
	if n > 1 {
		q.Set("page", strconv.Itoa(n))
	}
	return q
}

func (d serversData) listURL(n int) string { return page.WithQuery(serversPath, d.listQuery(n)) }

// isTicked reports whether v starts ticked: only if a person has chosen it.
func (d serversData) isTicked(ctx context.Context, v fleet.Server) bool {
	if page.WasRejected(ctx, serversForm) {
		return slices.Contains(page.SentFormFrom(ctx).Form["server"], v.ID)
	}
	return d.List == nil
}

// restarts reports whether the page's button restarts v if it is ticked.
func (d serversData) restarts(v fleet.Server) bool {
	return d.needsReading(v) && v.Provider != fleet.Manual
}

// buttonLabel returns a label that is true for any ticks. install.js replaces it with the exact count.
func (d serversData) buttonLabel() string {
	if slices.ContainsFunc(d.Servers, d.restarts) || d.List != nil && d.List.Matching > len(d.Servers) {
		return "Restart and inspect disks"
	}
	return "Continue to disks"
}

// keepClustersURL returns the plan of servers that belong to several clusters, or "" for any other servers.
func (d serversData) keepClustersURL() string {
	if _, several := commonCluster(d.Servers); d.List != nil || !several || !allAssigned(d.Servers) {
		return ""
	}
	return serversURL(planPath, records.ServerIDs(d.Servers))
}

func (l serverList) selectAllLabel() string {
	if l.Matching > page.MaxWizardServers {
		return "The first " + strconv.Itoa(page.MaxWizardServers) + " of " + strconv.Itoa(l.Matching) + " matching"
	}
	return "All " + strconv.Itoa(l.Matching) + " matching"
}

package clusters

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// clusterBase is what all tabs of a cluster have. It never holds the cluster's secrets.
type clusterBase struct {
	Cluster fleet.Cluster
	Nodes   []fleet.Server // of its assignments
	Row     records.ClusterRow

	standing manage.FleetStatus
}

func (s *Site) clusterBase(ctx context.Context, ref string) (b clusterBase, err error) {
	if b.Cluster, err = s.Store.Cluster(ctx, ref); err != nil {
		return b, err
	}
	b.Cluster.Secrets = nil
	nodes, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: b.Cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return b, err
	}
	b.Nodes = byRole(nodes)
	b.standing, err = s.LoadStanding(ctx)
	b.Row = records.NewClusterRow(b.Cluster, b.Nodes, b.standing)
	return b, err
}

// byRole puts control planes first, and counts in names: worker-2 is before worker-10.
func byRole(nodes []fleet.Server) []fleet.Server {
	order := make([]*fleet.Server, len(nodes)) // a server is large: it is moved once, not at every comparison
	for i := range nodes {
		order[i] = &nodes[i]
	}
	slices.SortStableFunc(order, func(a, b *fleet.Server) int {
		if a.Assignment.Role != b.Assignment.Role {
			return cmp.Compare(string(a.Assignment.Role), string(b.Assignment.Role)) // "controlplane" is before "worker"
		}
		return fleet.CompareNames(a.Hostname(), b.Hostname())
	})
	sorted := make([]fleet.Server, len(order))
	for i, v := range order {
		sorted[i] = *v
	}
	return sorted
}

// clusterTab is one of the pages of a cluster.
type clusterTab struct{ path, name string }

func clusterTabs() []clusterTab {
	return []clusterTab{{"", "Overview"}, {"/health", "Health"}, {"/nodes", "Nodes"}, {"/versions", "Versions"}, {"/rollouts", "Roll-outs"}, {"/access", "Access"}, {"/settings", "Settings"}, {"/secrets", "Secrets"}}
}

// clusterView is the view of a tab, but for its body.
func clusterView(b clusterBase, path string) page.View {
	v := page.View{Title: b.Row.Name, Section: "/clusters", Crumbs: []page.Crumb{{Name: "Clusters", Href: "/clusters"}}, Address: "/clusters/" + b.Row.ID + path, ReloadOn: page.MatchTables("clusters", "servers")}
	for _, tab := range clusterTabs() {
		if path != "" && tab.path == path {
			v.Title, v.Crumbs = tab.name, append(v.Crumbs, page.Crumb{Name: b.Row.Name, Href: "/clusters/" + b.Row.ID})
		}
	}
	return v
}

// clusterData is the first page of one cluster.
type clusterData struct {
	clusterBase
	Rows          []records.ServerRow
	History       []progress.OperationRow
	Config        string
	Schematic     string
	VSwitch       string
	Bootstrap     string // server that bootstrapped, or is chosen to; "" for none
	Bootstrapped  bool
	Bootstrapping string // operation that is at it, "" for none
	Topology      topology
	Lost          string // what goes with the cluster when it is forgotten
	Stops         []progress.StopData
	Ready         readyLine
}

// Cluster is the first page of one cluster.
func (s *Site) Cluster(r *http.Request) (page.View, error) {
	d, err := s.clusterData(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	v := clusterView(d.clusterBase, "")
	v.Body = func([]fleet.LogLine) templ.Component { return clusterPage(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-stops", Key: page.HashKey(d.Stops), Component: progress.StopsCard("cluster-stops", d.Stops)},
		{ID: "cluster-facts", Key: page.HashKey([]any{d.Row, d.Config, d.Schematic, d.VSwitch, d.Bootstrap, d.Bootstrapped}), Component: clusterFacts(d)},
		page.NewPart("cluster-topology", d.Topology, topologyCard),
		{ID: "cluster-nodes", Key: page.HashKey([]any{len(d.Rows), d.Rows[:min(len(d.Rows), clusterServers)]}), Component: clusterNodes(d.Cluster.ID, d.Rows)},
		page.NewPart("cluster-history", d.History, clusterHistory),
		{ID: "cluster-actions", Key: page.HashKey([]any{d.Row.Name, d.Bootstrapped, d.Bootstrapping, d.Row.ControlPlanes, len(d.Nodes), d.Lost}), Component: clusterActions(d)},
	}
	v.Sheet = func() (page.Sheet, error) { return nodeSheet(d), nil }
	at := "/api/v1/clusters/" + d.Row.Name
	v.Commands = []page.Command{
		{Label: "Show it and its servers", CLI: "cluster show " + d.Row.Name, API: "GET " + at},
		{Label: "Start etcd of a new cluster", CLI: "cluster bootstrap " + d.Row.Name + " --wait", API: "POST " + at + "/bootstrap"},
		{Label: "Forget it and its secrets", CLI: "cluster delete " + d.Row.Name, API: "DELETE " + at},
	}

	return v, nil
}

// nodeSheet is the table of a cluster's servers for other programs.
func nodeSheet(d clusterData) page.Sheet {
	out := page.Sheet{Name: d.Row.Name + "-servers", Columns: []string{"name", "node", "state", "role", "location", "address", "private address", "product"}}
	for i, row := range d.Rows {
		v := d.Nodes[i]
		out.Rows = append(out.Rows, []string{row.Name, v.Hostname(), row.Status.Label, string(row.Role), row.Location, row.Address, v.Assignment.PrivateIP, row.Product})
	}
	return out
}

func (s *Site) clusterData(ctx context.Context, ref string) (d clusterData, err error) {
	if d.clusterBase, err = s.clusterBase(ctx, ref); err != nil {
		return d, err
	}
	c := d.Cluster
	d.Rows = records.ServerRows(d.Nodes, page.Names{c.ID: c.Name}, d.standing)
	turns, err := s.Store.ReadinessChanges(ctx, c.ID, time.Now().Add(-readyFor))
	if err != nil {
		return d, err
	}

	d.Ready = readyOver(turns, d.Row.ReadyControlPlanes+d.Row.ReadyWorkers, d.Row.ControlPlanes+d.Row.Workers, time.Now())
	d.Topology = topologyOf(c, d.Rows, addressesOf(d.Nodes))
	d.Bootstrapped = !c.BootstrappedAt.IsZero()
	known := page.Names{}
	for _, v := range d.Nodes {
		known[v.ID] = v.Name
	}

	d.Bootstrap = known[c.BootstrapServerID]
	if err := s.clusterReferences(ctx, c, &d); err != nil {
		return d, err
	}
	if d.Lost, err = s.lostWith(ctx, c); err != nil {
		return d, err
	}

	stops, err := s.Operations.StopGroups(ctx, c.ID)
	if err != nil {
		return d, err
	}
	if d.Stops, err = s.ops.LoadStops(ctx, stops, "/clusters/"+c.ID); err != nil {
		return d, err
	}

	history, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Limit: page.HistoryLength})
	if err != nil {
		return d, err
	}
	boot, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Bootstrap.Kind, Active: true, Limit: 1})
	if err != nil {
		return d, err
	}

	if len(boot) > 0 {
		d.Bootstrapping = boot[0].ID
	}
	d.History, err = s.ops.OperationRows(ctx, history, known)
	return d, err
}

// lostWith says what goes with a cluster when it is forgotten.
func (s *Site) lostWith(ctx context.Context, c fleet.Cluster) (string, error) {
	lost := []string{"the secrets of " + c.Name}
	patches := 0
	for _, of := range clusterLayers(c.ID) {
		l, draft, err := s.Manager.Layer(ctx, of)
		if err != nil {
			return "", err
		}
		patches += max(len(l.Patches), len(draft.Patches))
	}

	if patches > 0 {
		lost = append(lost, fmt.Sprintf("its own patches (%d) with their history", patches))
	}
	rules, err := s.Store.Rules(ctx, c.ID)
	own := 0
	for _, r := range rules {
		if r.ClusterID == c.ID {
			own++
		}
	}

	if own > 0 {
		lost = append(lost, page.FormatCount(own, "rule")+" for labels and taints")
	}
	return strings.Join(lost, ", "), err
}

// clusterLayers are the layers of patches that a cluster has of its own.
func clusterLayers(cluster string) []patches.LayerRef {
	return []patches.LayerRef{
		{Scope: fleet.ScopeCluster, Owner: cluster}, {Scope: fleet.ScopeRole, Owner: cluster, Role: fleet.ControlPlane}, {Scope: fleet.ScopeRole, Owner: cluster, Role: fleet.Worker},
	}
}

func addressesOf(nodes []fleet.Server) map[string][]string {
	all := map[string][]string{}
	for _, v := range nodes {
		all[v.ID] = []string{v.IPv4, v.IPv6, v.Assignment.PrivateIP}
	}
	return all
}

// clusterReferences reads what the cluster's config, schematic and vSwitch are called.
func (s *Site) clusterReferences(ctx context.Context, c fleet.Cluster, d *clusterData) error {
	if c.ConfigID != "" {
		v, err := s.Store.Config(ctx, c.ConfigID)
		if err != nil {
			return err
		}
		d.Config = v.Name
	}
	if c.SchematicID != "" {
		v, err := s.Store.Schematic(ctx, c.SchematicID)
		if err != nil {
			return err
		}
		d.Schematic = v.Name
	}
	if c.VSwitchID != "" {
		v, err := s.Store.VSwitch(ctx, c.VSwitchID)
		if err != nil {
			return err
		}
		d.VSwitch = v.Name
	}
	return nil
}

// BootstrapCluster starts etcd of a new cluster.
func (s *Site) BootstrapCluster(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.Bootstrap(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.Cluster, err)
	}
	return s.RedirectStarted(w, r, "/operations/"+op.ID, "Bootstrapping etcd")
}

// Talosconfig hands out an admin talosconfig. It is asked for by POST: it is written to the audit log, and no
// browser fetches it ahead.
func (s *Site) Talosconfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	lasts, err := days(r.PostFormValue("days"))
	if err != nil {
		return s.RejectForm(w, r, s.ClusterAccess, err)
	}
	n := manage.GrantRequest{API: fleet.TalosAPI, Holder: r.PostFormValue("for"), Lifetime: lasts}
	if role := r.PostFormValue("role"); role != "" {
		n.Roles = []string{role}
	}
	config, err := s.Manager.IssueGrant(r.Context(), access.Actor(r.Context()), c.ID, n)
	if err != nil {
		return s.RejectForm(w, r, s.ClusterAccess, err)
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", c.Name+"-talosconfig.yaml", config)
	return nil
}

// days reads for how many days access is to last; none: a year.
func days(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 1 || n > 10*366 {
		return 0, fleet.Errorf(fleet.Invalid, "%q is no number of days", text).WithHint("write it as 30")
	}
	return time.Duration(n) * 24 * time.Hour, nil
}

// Kubeconfig hands out a kubeconfig: that of an administrator, which a control plane makes, or one for a person.
func (s *Site) Kubeconfig(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	config, err := s.kubeconfig(r, c)
	if err != nil {
		return s.RejectForm(w, r, s.ClusterAccess, err)
	}
	page.ServeDownload(w, "text/yaml; charset=utf-8", c.Name+"-kubeconfig.yaml", config)
	return nil
}

func (s *Site) kubeconfig(r *http.Request, c fleet.Cluster) ([]byte, error) {
	ctx, user := r.Context(), strings.TrimSpace(r.PostFormValue("user"))
	if user == "" {
		config, err := s.Operations.FetchKubeconfig(ctx, c.ID)
		if err != nil {
			return nil, err
		}
		return config, s.Manager.RecordAdminKubeconfig(ctx, access.Actor(ctx), c, config)
	}
	lasts, err := days(r.PostFormValue("days"))
	if err != nil {
		return nil, err
	}
	return s.Manager.IssueGrant(ctx, access.Actor(ctx), c.ID, manage.GrantRequest{API: fleet.KubernetesAPI, Holder: user, Roles: strings.Fields(strings.ReplaceAll(r.PostFormValue("groups"), ",", " ")), Lifetime: lasts})
}

// DeleteCluster forgets a cluster and its secrets.
func (s *Site) DeleteCluster(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "forget cluster "+c.Name, c.Name); err != nil {
		return s.RejectForm(w, r, s.Cluster, err)
	}
	if err := s.Manager.DeleteCluster(r.Context(), access.Actor(r.Context()), c.ID); err != nil {
		return s.RejectForm(w, r, s.Cluster, err)
	}
	return s.RedirectDone(w, r, "/clusters", "Forgot cluster "+c.Name)
}

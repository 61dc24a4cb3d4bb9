package clusters

import (
	"context"
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// versionsData is the page of a cluster's versions: what it runs, what could be changed, what another version would make
// of its patches, and what waits as a draft.
type versionsData struct {
	Row        records.ClusterRow
	Begun      string // why its versions may not be changed before it runs; "" while they may
	Runs       bool   // its versions are those that are wanted
	Offers     manage.VersionChoices
	Talos      string // as the form has them
	Kubernetes string
	Schematic  string // id
	Named      string // name of the recorded schematic, "" for the plain one
	Schematics []page.Option
	Drafts     []draftRow
	Plan       *clusterPlan
	LintFor    string // version that the form of the lint has
	Lint       *patches.UpgradeLint
	LintNotice *page.Notice // why it could not be looked at
}

// draftRow is something that is kept and not in effect.
type draftRow struct {
	What string
	Why  string
	Href string
}

// ClusterVersions is the page of a cluster's versions.
func (s *Site) ClusterVersions(r *http.Request) (page.View, error) {
	ctx := r.Context()
	b, err := s.clusterBase(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}

	d := versionsData{
		Row: b.Row, Offers: s.Manager.ListVersions(ctx), Talos: proposed(r, "talos", b.Cluster.NextTalos()), Runs: !b.Cluster.BootstrappedAt.IsZero(),
		Kubernetes: proposed(r, "kubernetes", b.Cluster.NextKubernetes()), Schematic: proposed(r, "schematic", b.Cluster.SchematicID),
	}
	if d.Begun, err = s.Manager.InUseReason(ctx, b.Cluster); err != nil {
		return page.View{}, err
	}

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"}); err != nil {
		return page.View{}, err
	}
	d.Named = page.OptionName(d.Schematics[1:], b.Cluster.SchematicID)
	if d.Drafts, err = s.draftsOf(ctx, b); err != nil {
		return page.View{}, err
	}

	d.Plan = s.planOf(r, b.Cluster)
	s.lint(r, &d)
	v := clusterView(b, "/versions")
	if d.Plan != nil || r.URL.Query().Has("lint") {
		v.Address, v.ReloadOn = v.Address+"?"+r.URL.RawQuery, nil
	}

	v.Body = func([]fleet.LogLine) templ.Component { return versionsTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-versions", Key: page.HashKey([]any{d.Row.Talos, d.Row.WantedTalos, d.Row.KubernetesVersions(), d.Begun, d.Runs, d.Named, d.Schematics}), Component: versionsCard(d)},
		page.NewPart("cluster-drafts", d.Drafts, draftsCard),
	}
	v.Commands = versionCommands(b.Row.Name, d.LintFor)
	return v, nil
}

func versionCommands(name, version string) []page.Command {
	at := "/api/v1/clusters/" + name
	return []page.Command{
		{Label: "Change versions and schematic", CLI: "cluster update " + name + " --talos-version " + version + " --dry-run", API: "PATCH " + at + ` {"talosVersion": "` + version + `"}`},
		{Label: "Check its patches for another Talos version", CLI: "cluster lint " + name + " --talos-version " + version, API: "GET " + at + "/lint?talosVersion=" + version},
		{Label: "List the drafts of all layers", CLI: "layer drafts", API: "GET /api/v1/drafts"},
	}
}

// lint looks at the cluster's patches with the eyes of the version that the page was asked about.
func (s *Site) lint(r *http.Request, d *versionsData) {
	d.LintFor = d.Row.Talos
	if len(d.Offers.Talos) > 0 {
		d.LintFor = d.Offers.Talos[0]
	}
	q := r.URL.Query()
	if !q.Has("lint") {
		return
	}
	d.LintFor = strings.TrimSpace(q.Get("lint"))
	l, err := s.Manager.LintUpgrade(r.Context(), d.Row.ID, d.LintFor)
	if err != nil {
		n := page.ErrorNotice(err)
		d.LintNotice = &n
		return
	}
	l.Cluster = fleet.Cluster{Name: l.Cluster.Name} // without its secrets
	d.Lint = &l
}

// draftsOf lists what is kept for a cluster and not in effect: drafts of layers that its servers get, and servers that were
// assigned for later.
func (s *Site) draftsOf(ctx context.Context, b clusterBase) ([]draftRow, error) {
	all, err := s.Manager.Drafts(ctx)
	if err != nil {
		return nil, err
	}

	config := ""
	if b.Cluster.ConfigID != "" {
		c, err := s.Store.Config(ctx, b.Cluster.ConfigID)
		if err != nil {
			return nil, err
		}
		config = c.Name
	}

	nodes := map[string]bool{}
	for _, v := range b.Nodes {
		nodes[v.ID] = true
	}
	var rows []draftRow
	for _, l := range all {
		own := (l.Scope == fleet.ScopeCluster || l.Scope == fleet.ScopeRole) && l.Owner == b.Cluster.Name
		shared := l.Scope == fleet.ScopeConfig && l.Owner == config
		server := l.Scope == fleet.ScopeServer && nodes[l.Owner]
		if own || shared || server {
			rows = append(rows, draftOf(l))
		}
	}

	for _, v := range b.Nodes {
		if v.Assignment.Draft {
			rows = append(rows, draftRow{What: "server " + v.Name, Why: "It is assigned, but gets no config yet", Href: "/servers/" + v.ID})
		}
	}
	return rows, nil
}

func draftOf(l patches.Draft) draftRow {
	row := draftRow{What: l.Title, Why: "It has no effect until you publish it", Href: page.LayerURL(l.LayerRef, "", nil)}
	if l.Stale {
		row.Why = "Its base changed: save it again before you publish it"
	}
	return row
}

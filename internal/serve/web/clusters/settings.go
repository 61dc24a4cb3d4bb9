package clusters

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// settingsData holds the forms that change a cluster's record.
type settingsData struct {
	Cluster         fleet.Cluster
	Actions         []page.Action
	EndpointWarning string
	ManagerURL      string
	Configs         []page.Option
	Schematics      []page.Option
	VSwitches       []page.Option
	Versions        manage.VersionChoices
	VersionsLocked  string     // why the versions cannot be changed now, or ""
	Proposed        url.Values // the change that is being previewed; the forms show it instead of the record
	Files           page.FileParts
}

// changePreview is the effect of a proposed change on the machine configs.
type changePreview struct {
	Plan    patches.Plan
	Problem page.Notice
}

// networkFields are the fields of the network card. All other labelled fields of a cluster appear in the defaults card.
var networkFields = []string{"privateNetwork", "privateMTU", "cloudNetwork", "loadBalancer"}

// LoadSettingsPage loads the tab with a cluster's settings. With ?plan=yes it previews the change in the query.
func (s *Site) LoadSettingsPage(r *http.Request) (page.View, error) {
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	d, err := s.loadSettings(r, f)
	if err != nil {
		return page.View{}, err
	}
	var cards settingsCards
	if cards.unapplied, err = s.loadUnappliedPart(r, f); err != nil {
		return page.View{}, err
	}
	if cards.policy, err = s.loadPolicyPart(r, f.Cluster, d.Files); err != nil {
		return page.View{}, err
	}
	if cards.gates, err = s.loadGatesPart(r, f.Cluster, d.Files); err != nil {
		return page.View{}, err
	}
	if cards.approval, err = s.loadApprovalPart(r.Context(), f.Cluster); err != nil {
		return page.View{}, err
	}
	if cards.layers, err = s.loadLayersPart(r.Context(), f); err != nil {
		return page.View{}, err
	}
	if cards.vswitch, err = s.loadVSwitchPart(r.Context(), f); err != nil {
		return page.View{}, err
	}
	if cards.etcd, err = s.loadEtcdPart(r, f); err != nil {
		return page.View{}, err
	}
	if cards.dismissed, err = s.DismissedItemsPart(r.Context(), f.Cluster.ID); err != nil {
		return page.View{}, err
	}
	cards.record = page.NewPart("cluster-record", d, recordCards)

	v := f.view("/settings", settingsTab(f.Cluster.ID, cards, s.previewChange(r.Context(), d)),
		cards.unapplied, cards.record, cards.policy, cards.gates, cards.approval, cards.layers, cards.vswitch, cards.etcd, cards.dismissed)
	v.ReloadOn, v.Commands = reloadOn("gates", "policies", "configs", "dismissed_precautions"), settingsCommands(f.Cluster)
	if d.Proposed != nil || r.URL.Query().Has("ask") { // a stream would overwrite the answer
		v.Address, v.ReloadOn = v.Address+"?"+r.URL.RawQuery, nil
	}
	return v, nil
}

// readOnlyNote says who can change the settings, if the viewer cannot.
func readOnlyNote(ctx context.Context, clusterID string) string {
	if ask := page.WhomToAsk(ctx, "update-cluster", settingsURL(clusterID)); ask != "" {
		return "You cannot change these settings. " + ask
	}
	return ""
}

// settingsCards are the live parts of the tab.
type settingsCards struct{ unapplied, record, policy, gates, approval, layers, vswitch, etcd, dismissed page.Part }

func (s *Site) loadSettings(r *http.Request, f frame) (d settingsData, err error) {
	ctx, c := r.Context(), f.Cluster
	d = settingsData{Cluster: c, Actions: f.header.Actions, ManagerURL: s.Settings.URL, Versions: s.KnownVersions()}
	if r.URL.Query().Get("plan") == "yes" {
		d.Proposed = r.URL.Query()
	}
	if c.BootstrappedAt.IsZero() { // a running cluster takes new versions as targets
		if d.VersionsLocked, err = s.Manager.InUseReason(ctx, c); err != nil {
			return d, err
		}
	}

	if d.Files, err = s.Store.FileParts(ctx, c.ID); err != nil {
		return d, err
	}
	if d.EndpointWarning, err = s.Manager.EndpointWarning(ctx, c); err != nil {
		return d, err
	}
	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Name: "None"}); err != nil {
		return d, err
	}
	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Name: "Plain Talos"}); err != nil {
		return d, err
	}
	d.VSwitches, err = s.VSwitchOptions(ctx, "", c.VSwitchID)
	return d, err
}

// value returns what a field shows: the proposed value, or else the recorded one.
func (d settingsData) value(name, recorded string) string {
	if d.Proposed.Has(name) {
		return d.Proposed.Get(name)
	}
	return recorded
}

func (d settingsData) diskPolicy() string {
	return d.value("disks", string(cmp.Or(d.Cluster.DiskPolicy, fleet.CleanOnly)))
}

// loadUnappliedPart lists the nodes that do not run the saved settings. That renders every machine config, so a huge cluster
// gets the list by the page's stream.
func (s *Site) loadUnappliedPart(r *http.Request, f frame) (page.Part, error) {
	var outdated patches.Outdated
	var err error
	if f.header.Row.Size() <= page.MaxSquares || page.IsStream(r) {
		outdated, err = s.Manager.OutdatedNodes(r.Context(), patches.LayerRef{Scope: fleet.ScopeCluster, Owner: f.Cluster.ID})
	}
	nodes := outdated.Configs // the frame shows a pending upgrade, as a cause
	return page.Part{ID: "cluster-unapplied", Key: page.HashKey(records.ServerIDs(nodes)), Component: unappliedBox(nodes)}, err
}

// previewChange returns nil if no change is proposed.
func (s *Site) previewChange(ctx context.Context, d settingsData) *changePreview {
	if d.Proposed == nil {
		return nil
	}
	plan, err := s.planChange(ctx, d.Cluster.ID, d.Proposed)
	if err != nil {
		problem := page.ErrorNotice(err)
		problem.Hint = fleet.Capitalize(problem.Hint)
		return &changePreview{Problem: problem}
	}
	return &changePreview{Plan: plan}
}

func (s *Site) planChange(ctx context.Context, clusterID string, form url.Values) (patches.Plan, error) {
	change, err := field.ReadForm[client.ClusterChange](form)
	if err != nil {
		return patches.Plan{}, err
	}
	changed, err := s.Manager.PreviewClusterChange(ctx, clusterID, change)
	if err != nil {
		return patches.Plan{}, err
	}
	return s.Manager.Plan(ctx, patches.Change{Cluster: changed}, patches.PlanOptions{})
}

// ChangeCluster saves a change to a cluster's record.
func (s *Site) ChangeCluster(w http.ResponseWriter, r *http.Request) error {
	change, err := field.ReadForm[client.ClusterChange](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	c, err := s.Manager.UpdateCluster(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, settingsURL(c.ID), "Saved "+c.Name+". Nodes change only when you apply the machine config, or upgrade them for a new schematic")
}

func settingsURL(ref string) string { return "/clusters/" + url.PathEscape(ref) + "/settings" }

func settingsCommands(c fleet.Cluster) []page.Command {
	name, path, talos := c.Name, "/api/v1/clusters/"+c.Name, c.NextTalos()
	return []page.Command{
		{Label: "Change its Talos version", CLI: "cluster update " + name + " --talos-version " + talos + " --dry-run", API: "PATCH " + path + ` {"talosVersion": "` + talos + `"}`},
		{Label: "Check its patches for a Talos version", CLI: "cluster lint " + name + " --talos-version " + talos, API: "GET " + path + "/lint?talosVersion=" + talos},
		{Label: "Set its private network", CLI: "cluster update " + name + " --private-network 10.0.0.0/16 --private-mtu 1400 --dry-run", API: "PATCH " + path + ` {"privateNetwork": "10.0.0.0/16", "privateMTU": 1400}`},
		{Label: "Set its disk overwrite policy", CLI: "cluster update " + name + " --disk-policy wipe-ours", API: "PATCH " + path + ` {"diskPolicy": "wipe-ours"}`},
		{Label: "Show its policy", CLI: "cluster policy " + name, API: "GET " + path + "/policy"},
		{Label: "List its gates", CLI: "gate list " + name, API: "GET " + path + "/gates"},
		{Label: "Test its gates", CLI: "gate test " + name, API: "POST " + path + "/gates/test"},
		{Label: "Make rollouts wait until all nodes are Ready", CLI: "gate set " + name + " nodes", API: "PUT " + path + "/gates/nodes {}"},
		{Label: "List the drafts of all layers", CLI: "layer drafts", API: "GET /api/v1/drafts"},
		{Label: "Show its etcd members", CLI: "etcd status " + name, API: "GET " + path + "/etcd"},
	}
}

package clusters

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// clusterSettingsData is the page of what a cluster's servers have in common: their network, and how they are installed.
type clusterSettingsData struct {
	Row       records.ClusterRow
	VSwitch   string // as the forms have them
	Config    string
	Disks     string
	VSwitches []page.Option
	Configs   []page.Option
	Members   []vswitchRow // of the recorded vSwitch
	Recorded  fleet.Cluster
	Named     string // of the recorded vSwitch, with its VLAN
	Gone      bool   // the recorded vSwitch is not listed any more
	URL       string
	Endpoint  string // as the form has it
	Note      string // what is odd about the recorded endpoint
	Plan      *clusterPlan
	Proposed  url.Values            // the change that Plan is for
	Tried     *records.DryRunResult // what a form that was only tried would do
	Late      []fleet.Server        // nodes that do not run the saved settings yet
	Snapshots []fleet.EtcdSnapshot  // of etcd, that it can be recovered from
	Backups   backupsData
}

// networkFields are the fields of the network card. Every other plain field of a cluster appears in the defaults card.
var networkFields = []string{"privateNetwork", "privateMTU"}

// vswitchRow says whether a server is in the cluster's vSwitch.
type vswitchRow struct {
	ID, Name, PrivateIP string
	Status              page.Status
}

// ClusterSettings is the page of what a cluster's servers have in common.
func (s *Site) ClusterSettings(r *http.Request) (page.View, error) {
	ctx := r.Context()
	b, err := s.clusterBase(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}

	c := b.Cluster
	d := clusterSettingsData{
		Row: b.Row, Recorded: c, URL: s.Settings.URL, VSwitch: proposed(r, "vswitch", c.VSwitchID),
		Config: proposed(r, "config", c.ConfigID), Disks: proposed(r, "disks", string(cmp.Or(c.DiskPolicy, fleet.CleanOnly))),
	}
	if planning(r) {
		d.Proposed = r.URL.Query()
	}

	if err := s.networkOf(ctx, b, &d); err != nil {
		return page.View{}, err
	}

	if d.Configs, err = s.ConfigOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return page.View{}, err
	}
	d.Endpoint = c.Endpoint
	if d.Note, err = s.Manager.EndpointWarning(ctx, c); err != nil {
		return page.View{}, err
	}

	if d.Tried, err = s.DryRunVerb(r, verb.Cluster); err != nil {
		return page.View{}, page.RejectedFormError{Load: s.ClusterSettings, Err: err}
	}
	if d.Late, err = s.Manager.OutdatedNodes(ctx, patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.ID}); err != nil {
		return page.View{}, err
	}
	if d.Snapshots, err = s.Store.EtcdSnapshots(ctx, c.ID); err != nil {
		return page.View{}, err
	}
	d.Backups = backupsData{ID: c.ID, Name: c.Name}
	if d.Backups.Plan, err = s.Store.BackupPlan(ctx, c.ID); err != nil {
		return page.View{}, err
	}
	d.Backups.Warning = s.Manager.BackupWarning(d.Backups.Plan)
	if d.Backups.Made, err = s.Store.Backups(ctx, c.ID); err != nil {
		return page.View{}, err
	}
	if d.Backups.Drills, err = s.Store.Drills(ctx, c.ID); err != nil {
		return page.View{}, err
	}
	d.Plan = s.planOf(r, c)
	v := clusterView(b, "/settings")
	v.ReloadOn = page.MatchTables("clusters", "servers", "backups")
	if d.Plan != nil {
		v.Address, v.ReloadOn = v.Address+"?"+r.URL.RawQuery, nil
	}

	v.Body = func([]fleet.LogLine) templ.Component { return clusterSettingsTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-network", Key: page.HashKey([]any{d.Recorded, d.VSwitches}), Component: networkCard(d)},
		{ID: "cluster-endpoint", Key: page.HashKey([]any{d.Recorded, d.Note}), Component: endpointCard(d)},
		{ID: "cluster-backups", Key: page.HashKey([]any{d.Backups.Plan.Destination, d.Backups.Plan.Interval, d.Backups.Made, d.Backups.Drills}), Component: backupsCard(d.Backups)},
		{ID: "cluster-snapshots", Key: page.HashKey(d.Snapshots), Component: snapshotsCard(d)},
		{ID: "cluster-members", Key: page.HashKey([]any{d.Members, d.Named}), Component: membersCard(d)},
		{ID: "cluster-defaults", Key: page.HashKey([]any{d.Recorded, d.Configs}), Component: defaultsCard(d)},
	}
	at := "/api/v1/clusters/" + b.Row.Name
	v.Commands = []page.Command{
		{Label: "Change its endpoint", CLI: "cluster endpoint " + b.Row.Name + " https://HOST:6443 --wait", API: "POST " + at + `/endpoint {"endpoint": "https://HOST:6443"}`},
		{Label: "Say where backups go", CLI: "cluster backup plan " + b.Row.Name + " --to /var/lib/talos-manager/backups --recipient age1... --every 6h", API: "PUT " + at + `/backup-plan {"to": "/var/lib/talos-manager/backups", "recipient": "age1...", "every": "6h"}`},
		{Label: "Set its private network", CLI: "cluster update " + b.Row.Name + " --private-network 10.0.0.0/16 --private-mtu 1400 --dry-run", API: "PATCH " + at + ` {"privateNetwork": "10.0.0.0/16", "privateMTU": 1400}`},
		{Label: "Set what installs may overwrite without a question", CLI: "cluster update " + b.Row.Name + " --disk-policy wipe-ours", API: "PATCH " + at + ` {"diskPolicy": "wipe-ours"}`},
		{Label: "Move a dedicated server into a vSwitch", CLI: "server vswitch SERVER VSWITCH", API: `PATCH /api/v1/servers/SERVER {"vSwitch": "ID"}`},
	}

	return v, nil
}

// networkOf reads the vSwitches there are, and who is in the cluster's.
func (s *Site) networkOf(ctx context.Context, b clusterBase, d *clusterSettingsData) error {
	all, err := s.Store.VSwitches(ctx, "")
	if err != nil {
		return err
	}
	d.VSwitches = []page.Option{{Value: "", Name: "None"}}
	for _, v := range all {
		name := v.Name + ", VLAN " + strconv.Itoa(v.VLAN)
		if v.ID == b.Cluster.VSwitchID {
			d.Named, d.Gone = name, !v.MissingAt.IsZero()
		}
		if v.MissingAt.IsZero() || v.ID == b.Cluster.VSwitchID {
			d.VSwitches = append(d.VSwitches, page.Option{Value: v.ID, Name: name})
		}
	}
	if b.Cluster.VSwitchID == "" {
		return nil
	}
	for _, v := range b.Nodes {
		d.Members = append(d.Members, vswitchRow{ID: v.ID, Name: v.Name, PrivateIP: v.Assignment.PrivateIP, Status: vswitchStatus(v, b.Cluster.VSwitchID)})
	}
	return nil
}

func vswitchStatus(v fleet.Server, id string) page.Status {
	switch {
	case v.Provider != fleet.HetznerRobot:
		return page.Status{Tone: "", Label: "Not a dedicated server", Detail: ""}
	case v.VSwitchID == id:
		return page.Status{Tone: page.Ok, Label: "In it", Detail: ""}
	case v.VSwitchID == "":
		return page.Status{Tone: page.Attention, Label: "In none", Detail: ""}
	}
	return page.Status{Tone: page.Attention, Label: "In another", Detail: ""}
}

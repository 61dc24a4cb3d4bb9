package installs

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxPlannedAtOnce is the most servers whose plan comes with the page. Planning checks each machine config, so a longer plan
// follows through the page's stream.
const maxPlannedAtOnce = 6

// planData is the wizard's second page: the disks, the plan, and the button that installs.
type planData struct {
	planChoices
	selection

	Cluster    string // its name; "" if the servers belong to several
	Groups     []diskGroup
	OptionsErr error
	Planning   bool             // Plan will follow
	Plan       install.Plan     // zero until every server has a usable disk
	Preview    *install.Preview // of the server DryRun

	EndpointWarning string
}

// LoadPlanPage loads the wizard's second page.
func (s *Site) LoadPlanPage(r *http.Request) (page.View, error) {
	d, err := s.loadDisks(r)
	if err != nil {
		return page.View{}, err
	}
	if len(d.Servers) == 0 && r.Method == http.MethodPost {
		return s.LoadServersPage(r) // a rejected form needs a page for its error
	}
	if len(d.Servers) == 0 && !page.IsStream(r) { // an open page stays, and says why its servers are left out
		return page.View{}, page.RedirectError{To: serversURL(serversPath, d.Refs)}
	}
	if d.Planning = defersPlan(r, d); !d.Planning {
		if err := s.loadPlan(r.Context(), &d); err != nil {
			return page.View{}, err
		}
	}

	return page.View{
		Title: d.title(), Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.url(),
		Body: func([]fleet.LogLine) templ.Component { return planPage(d) },
		Parts: []page.Part{
			{ID: "wizard-head", Key: page.HashKey([]any{d.title(), d.summary(), d.LeftOut}), Component: planHead(d)},
			{ID: "wizard-disks", Key: page.HashKey(d.Groups), Component: disksCard(d)},
			{ID: "wizard-plan", Key: page.HashKey(d.Plan), Component: timelineCard(d)},
			{ID: "wizard-foot", Key: page.HashKey([]any{records.ServerIDs(d.Servers), d.refusedIDs(), d.blocker()}), Component: planFoot(d)},
		},
		ReloadOn: page.MatchTables("servers"),
		Sheet:    func() (page.Sheet, error) { return planSheet(d.Plan), nil },
		Commands: d.commands(d.Servers),
	}, nil
}

// defersPlan reports whether the page leaves its plan to the stream. A submitted form gets it at once, for browsers without JavaScript.
func defersPlan(r *http.Request, d planData) bool {
	submitted := r.Method == http.MethodPost || r.URL.Query().Has("form")
	if submitted || d.DryRun != "" || page.IsStream(r) || page.ExportFormat(r) != "" {
		return false
	}
	return len(d.Servers) > maxPlannedAtOnce && d.canPlan()
}

func (d planData) canPlan() bool { return d.OptionsErr == nil && d.countWithoutDisk() == 0 }

// loadDisks reads the request's servers and their disks. It returns a page.RedirectError if a server has no cluster.
func (s *Site) loadDisks(r *http.Request) (d planData, err error) {
	ctx := r.Context()
	d.planChoices = parsePlanChoices(r)
	if d.selection, err = s.loadSelection(ctx, d.Refs); err != nil {
		return d, err
	}
	if !allAssigned(d.Servers) {
		return d, page.RedirectError{To: serversURL(serversPath, d.Refs)}
	}
	list, err := s.Store.Clusters(ctx)
	if err != nil {
		return d, err
	}
	clusters := map[string]fleet.Cluster{}
	for _, c := range list {
		clusters[c.ID] = c
	}
	id, _ := commonCluster(d.Servers)
	d.Cluster = clusters[id].Name
	d.Options.DiskPolicy = cmp.Or(d.Options.DiskPolicy, strictestPolicy(d.Servers, clusters))
	d.OptionsErr = d.Options.Check()
	if d.EndpointWarning, err = s.loadEndpointWarning(ctx, clusters[id], d.Servers); err != nil {
		return d, err
	}

	all := make([]serverDisks, len(d.Servers))
	for i, v := range d.Servers {
		if all[i], err = s.loadServerDisks(ctx, d.selection, clusters[v.Assignment.ClusterID], v, d.Options); err != nil {
			return d, err
		}
	}
	d.Groups = groupServers(all, d.Disks)
	return d, nil
}

// loadEndpointWarning returns a warning if the selection has one of three or more control planes behind one address.
func (s *Site) loadEndpointWarning(ctx context.Context, c fleet.Cluster, selected []fleet.Server) (string, error) {
	isControlPlane := func(v fleet.Server) bool { return v.Assignment.Role == fleet.ControlPlane }
	if c.ID == "" || !slices.ContainsFunc(selected, isControlPlane) {
		return "", nil
	}
	servers, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	planes := slices.DeleteFunc(servers, func(v fleet.Server) bool { return !isControlPlane(v) })
	if len(planes) < 3 || !c.HasSingleEndpoint(planes) {
		return "", err
	}
	return fleet.SingleEndpointWarning(c.Name), nil
}

// strictestPolicy returns the disk policy that overwrites least, among those of the servers.
func strictestPolicy(servers []fleet.Server, clusters map[string]fleet.Cluster) fleet.DiskPolicy {
	used := map[fleet.DiskPolicy]bool{}
	for _, v := range servers {
		used[cmp.Or(v.Assignment.DiskPolicy, clusters[v.Assignment.ClusterID].DiskPolicy, fleet.CleanOnly)] = true
	}
	for _, policy := range install.DiskPolicies() {
		if used[policy] {
			return policy
		}
	}
	return fleet.CleanOnly
}

// loadPlan forecasts the installs. Where no disk is ticked it assumes the first usable one: the times do not depend on it.
func (s *Site) loadPlan(ctx context.Context, d *planData) (err error) {
	if !d.canPlan() {
		return nil
	}
	disks := map[string]string{}
	for _, g := range d.Groups {
		i := g.Chosen
		if i < 0 {
			i = slices.IndexFunc(g.first().Disks, diskOption.isUsable)
		}
		for _, m := range g.Members {
			disks[m.Server.ID] = m.Disks[i].Disk.ID()
		}
	}

	servers := slices.Clone(d.Servers)
	for i, v := range servers {
		servers[i].Assignment.InstallDisk = disks[v.ID]
		if v.ID != d.DryRun {
			continue
		}
		preview, err := s.InstallOps.DryRunInstallOn(ctx, servers[i], d.Options)
		if err != nil {
			return err
		}
		d.Preview = &preview
	}
	d.Plan, err = s.InstallOps.PlanInstallsOn(ctx, servers, d.Options)
	return err
}

func (d planData) title() string {
	title := "Install Talos on " + fleet.FormatCount(len(d.Servers), "server")
	if d.Cluster != "" {
		title += " in " + d.Cluster
	}
	return title
}

func (d planData) summary() string {
	if slices.ContainsFunc(d.Servers, d.isReading) {
		return fmt.Sprintf("Inspecting disks: %d of %d done. Nothing is written yet.", len(d.Servers)-d.countWithoutDisk(), len(d.Servers))
	}
	planes := 0
	for _, v := range d.Servers {
		if v.Assignment.Role == fleet.ControlPlane {
			planes++
		}
	}
	roles := fleet.FormatCount(planes, "control plane") + " and " + fleet.FormatCount(len(d.Servers)-planes, "worker")
	return roles + ". Talos is installed on the selected disks. Disks with data are never preselected."
}

// countWithoutDisk returns the number of servers whose disks are unknown or all unusable.
func (d planData) countWithoutDisk() (n int) {
	for _, g := range d.Groups {
		if !g.hasUsableDisk() {
			n += len(g.Members)
		}
	}
	return n
}

// refusedIDs returns the servers whose install would be refused. The button leaves them out.
func (d planData) refusedIDs() (ids []string) {
	for _, p := range d.Plan.Servers {
		if len(p.Problems) > 0 {
			ids = append(ids, p.ServerID)
		}
	}
	return ids
}

// blocker returns why the installs cannot start, or "".
func (d planData) blocker() string {
	switch n := d.countWithoutDisk(); {
	case n > 0:
		return "Waiting for the disks of " + fleet.FormatCount(n, "server")
	case d.Planning:
		return "Planning…"
	case len(d.refusedIDs()) == len(d.Servers):
		return "No install can start: see the plan"
	}
	return ""
}

// confirmationWord returns what a person must type before data is deleted.
func (d planData) confirmationWord() string {
	return cmp.Or(d.Cluster, fleet.FormatCount(len(d.Servers), "server"))
}

// mayDeleteData reports whether the viewer may install over data on all servers of the plan.
func (d planData) mayDeleteData(ctx context.Context) bool {
	return !slices.ContainsFunc(d.Servers, func(v fleet.Server) bool { return !page.May(ctx, "start-operation", v.Assignment.ClusterID) })
}

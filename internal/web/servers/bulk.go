package servers

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// bulkData is the view model of the confirmation page of a bulk action.
type bulkData struct {
	Path, Title string
	Rows        []bulkRow // at most maxBulkRows
	Selected    int
	EligibleIDs []string // servers that the action applies to

	Clusters, Configs, Schematics, VSwitches []page.Option // options of the form's fields
}

// bulkRow shows a server's state and what a bulk action does to it, or why it is skipped.
type bulkRow struct {
	ID, Name string
	Current  string
	Status   page.Status
	Outcome  string // "" if it depends on the form
	Loss     string
	Problem  string // "" if the server is eligible
}

const (
	maxBulkServers = 1000 // per request; more would take minutes
	maxBulkRows    = 100  // on the confirmation page
)

// rowFiller sets a row's outcome, or the reason why its server is skipped.
type rowFiller func(v fleet.Server, row *bulkRow)

// loadBulkRows fills d with the servers that the request selects.
func (s *Site) loadBulkRows(r *http.Request, d *bulkData, fill rowFiller) error {
	ctx := r.Context()
	ids, err := s.selectedServerIDs(r)
	if err != nil || len(ids) == 0 {
		return err
	}

	if len(ids) > maxBulkServers {
		return fleet.Errorf(fleet.Invalid, "you chose %d servers; at most %d are possible at once", len(ids), maxBulkServers).WithHint("choose fewer, for example by location or state")
	}
	all, err := s.ServersByRef(ctx, ids)
	if err != nil {
		return err
	}

	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return err
	}

	d.Selected = len(all)
	for i, row := range records.ServerRows(all, clusters, standing) {
		out := bulkRow{ID: row.ID, Name: row.Name, Status: row.Status, Current: describeAssignment(row)}
		if standing.IsBusy(row.ID) {
			out.Problem = page.KindTitle(standing.LatestOperation(row.ID).Kind) + " has it now"
		} else if !all[i].MissingAt.IsZero() {
			out.Problem = "Its account does not list it any more"
		} else {
			fill(all[i], &out)
		}
		if out.Problem == "" {
			d.EligibleIDs = append(d.EligibleIDs, out.ID)
		}
		if len(d.Rows) < maxBulkRows {
			d.Rows = append(d.Rows, out)
		}
	}

	return nil
}

func describeAssignment(row records.ServerRow) string {
	if row.ClusterID == "" {
		return "In no cluster"
	}
	text := page.RoleTitle(row.Role) + " of " + row.Cluster
	if row.Hostname != "" {
		text += ", node " + row.Hostname
	}
	return text
}

func (s *Site) bulkView(r *http.Request, d bulkData, body func(bulkData) templ.Component, commands ...page.Command) page.View {
	q := url.Values{"server": page.SelectedServers(r)}
	if r.URL.Query().Get("all") == "true" {
		q = url.Values{"all": {"true"}, "of": {r.URL.Query().Get("of")}}
	}
	return page.View{
		Title: d.Title, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.Path + "?" + q.Encode(),
		Body: func([]fleet.LogLine) templ.Component { return body(d) }, Commands: commands,
	}
}

// RedirectToWizard opens the install wizard for the selected servers, or for all that match the filter.
func (s *Site) RedirectToWizard(w http.ResponseWriter, r *http.Request) error {
	ids, err := s.selectedServerIDs(r)
	if err != nil {
		return err
	}
	if len(ids) > page.MaxWizardServers {
		return fleet.Errorf(fleet.Invalid, "you chose %d servers; the install wizard takes at most %d", len(ids), page.MaxWizardServers).WithHint("choose fewer, for example by location or cluster")
	}
	http.Redirect(w, r, "/install?"+url.Values{"server": ids}.Encode(), http.StatusSeeOther)
	return nil
}

// LoadBulkRescuePage asks for confirmation before servers boot the rescue system.
func (s *Site) LoadBulkRescuePage(r *http.Request) (page.View, error) {
	d := bulkData{Path: "/rescue", Title: "Boot the rescue system"}
	err := s.loadBulkRows(r, &d, func(v fleet.Server, row *bulkRow) {
		row.Outcome, row.Loss = "Rescue system", "What runs on it stops without warning. Talos Manager only reads its disks."
		if v.Provider == fleet.Manual {
			row.Loss = "Nothing restarts: boot its rescue system yourself. Talos Manager only reads its disks."
		}
		if v.State == fleet.Ready || v.State == fleet.Configured {
			row.Problem = "It is a node; take it out of its cluster first"
		}
	})
	return s.bulkView(r, d, bulkRescuePage, page.Command{Label: "Boot them into the rescue system", CLI: "server rescue SERVER", API: "POST /api/v1/servers/SERVER/rescue"}), err
}

func (s *Site) BulkRescue(w http.ResponseWriter, r *http.Request) error {
	return s.runBulk(w, r, s.LoadBulkRescuePage, "/operations?state=active", "Booting the rescue system on ", func(actor, id string) error {
		_, err := s.Operations.Rescue(r.Context(), actor, id)
		return err
	})
}

// keepValue is the option that leaves a field unchanged on each server. It cannot collide with an id.
const keepValue = "as-it-is"

func (s *Site) LoadBulkAssignPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := bulkData{Path: "/servers/assign", Title: "Assign servers"}
	err := s.loadBulkRows(r, &d, func(v fleet.Server, row *bulkRow) {
		if v.IsNode() {
			row.Problem = "It runs as a node; take it out of its cluster first"
		}
	})
	if err != nil {
		return page.View{}, err
	}

	asIs := page.Option{Value: keepValue, Name: "As it is"}
	if d.Clusters, err = s.ClusterOptions(ctx, asIs); err != nil {
		return page.View{}, err
	}
	d.Clusters = append(d.Clusters, page.Option{Value: records.Unassigned, Name: "None: take them out"})

	if d.Configs, err = s.ConfigOptions(ctx, asIs, page.Option{Value: "", Name: "From the cluster"}); err != nil {
		return page.View{}, err
	}
	if d.Schematics, err = s.SchematicOptions(ctx, asIs, page.Option{Value: "", Name: "From the cluster"}); err != nil {
		return page.View{}, err
	}
	return s.bulkView(r, d, bulkAssignPage, page.Command{
		Label: "Assign servers", CLI: "server assign SERVER SERVER --cluster CLUSTER --role worker", API: `PATCH /api/v1/servers/SERVER/assignment {"cluster": "CLUSTER", "role": "worker"}`,
	}), nil
}

func (s *Site) BulkAssign(w http.ResponseWriter, r *http.Request) error {
	change := client.AssignmentChange{}
	for name, field := range map[string]**string{"cluster": &change.Cluster, "config": &change.Config, "schematic": &change.Schematic} {
		if value := r.PostFormValue(name); value != keepValue && r.PostForm.Has(name) {
			*field = &value
		}
	}
	if role := r.PostFormValue("role"); role != "" && role != keepValue {
		change.Role = &role
	}
	if change == (client.AssignmentChange{}) {
		return s.RejectForm(w, r, s.LoadBulkAssignPage, fleet.Errorf(fleet.Invalid, "nothing would change").WithHint("choose a cluster, a role, a config or a schematic"))
	}
	message := "Assigned: "
	if change.Cluster != nil && *change.Cluster == records.Unassigned {
		noCluster := ""
		change, message = client.AssignmentChange{Cluster: &noCluster}, "Taken out of their clusters: "
	}
	return s.runBulk(w, r, s.LoadBulkAssignPage, "/servers", message, func(actor, id string) error {
		_, err := s.Manager.Assign(r.Context(), actor, id, change)
		return err
	})
}

func (s *Site) LoadBulkVSwitchPage(r *http.Request) (page.View, error) {
	d := bulkData{Path: "/servers/vswitch", Title: "Move servers into a vSwitch"}
	vswitches, err := s.Store.VSwitches(r.Context(), "")
	if err != nil {
		return page.View{}, err
	}

	names := page.Names{}
	for _, v := range vswitches {
		names[v.ID] = v.Name
	}
	d.VSwitches = []page.Option{{Value: "", Name: "None: take them out"}}

	for _, v := range vswitches {
		if v.MissingAt.IsZero() {
			d.VSwitches = append(d.VSwitches, page.Option{Value: v.ID, Name: fmt.Sprintf("%s, VLAN %d", v.Name, v.VLAN)})
		}
	}

	err = s.loadBulkRows(r, &d, func(v fleet.Server, row *bulkRow) {
		row.Current = "In no vSwitch"
		if v.VSwitchID != "" {
			row.Current = "In vSwitch " + names[v.VSwitchID]
		}
		if v.Provider != fleet.HetznerRobot {
			row.Problem = "Only a dedicated server of Robot can be in a vSwitch"
		}
	})

	return s.bulkView(r, d, bulkVSwitchPage, page.Command{Label: "Move one of them", CLI: "server vswitch SERVER VSWITCH", API: `PATCH /api/v1/servers/SERVER {"vSwitch": "VSWITCH-ID"}`}), err
}

func (s *Site) BulkSetVSwitch(w http.ResponseWriter, r *http.Request) error {
	to := r.PostFormValue("vswitch")
	return s.runBulk(w, r, s.LoadBulkVSwitchPage, "/operations?state=active", "Asking Robot to change the vSwitch of ", func(actor, id string) error {
		_, err := s.Operations.SetVSwitch(r.Context(), actor, id, to)
		return err
	})
}

// runBulk calls do for each selected server. A rejected server does not stop the others.
func (s *Site) runBulk(w http.ResponseWriter, r *http.Request, formPage page.Loader, next, message string, do func(actor, id string) error) error {
	ids := page.SelectedServers(r)
	if len(ids) == 0 || len(ids) > maxBulkServers {
		return s.RejectForm(w, r, formPage, fleet.Errorf(fleet.Invalid, "you chose no server, or more than %d", maxBulkServers).WithHint("tick some in the table of servers"))
	}
	if _, err := s.ServersByRef(r.Context(), ids); err != nil { // if a server is gone, start nothing
		return s.RejectForm(w, r, formPage, err)
	}

	var rejected []string
	var problems []error
	for _, id := range ids {
		err := r.Context().Err()
		if err == nil {
			err = do(access.Actor(r.Context()), id)
		}
		if err != nil {
			rejected, problems = append(rejected, id), append(problems, err)
		}
	}

	if len(problems) == 0 {
		return s.RedirectDone(w, r, next, message+page.FormatCount(len(ids), "server"))
	}
	r.PostForm["server"] = rejected // show only the rejected servers again
	r.PostForm.Del("servers")
	return s.RejectForm(w, r, formPage, page.SummarizeRejections(problems, message, len(ids)-len(problems)))
}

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

// manyData is a page that asks before many servers are touched.
type manyData struct {
	Path, Title string
	Rows        []manyRow // the first of them
	Chosen      int
	Can         []string // ids of those that it can be done to
	Note        string   // about all of them

	Clusters, Configs, Schematics, VSwitches []page.Option // what their forms offer
}

// manyRow is one server: how it is, what will happen to it, or why nothing.
type manyRow struct {
	ID, Name string
	Now      string
	Status   page.Status
	Becomes  string // "" if the form says
	Loss     string
	Problem  string // "" if it can be done
}

const (
	bulkMost  = 1000 // servers that one request touches: more would take minutes
	bulkShown = 100  // rows of the page that asks
)

// rowFiller fills the row of a server: what happens to it, or why nothing does.
type rowFiller func(v fleet.Server, row *manyRow)

// many reads the servers that a request chose.
func (s *Site) many(r *http.Request, d *manyData, fill rowFiller) error {
	ctx := r.Context()
	ids, err := s.chosenOrAll(r)
	if err != nil || len(ids) == 0 {
		return err
	}

	if len(ids) > bulkMost {
		return fleet.Errorf(fleet.Invalid, "you chose %d servers; at most %d are possible at once", len(ids), bulkMost).WithHint("choose fewer, for example by location or state")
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

	d.Chosen = len(all)
	for i, row := range records.ServerRows(all, clusters, standing) {
		out := manyRow{ID: row.ID, Name: row.Name, Status: row.Status, Now: placed(row)}
		if standing.IsBusy(row.ID) {
			out.Problem = page.KindTitle(standing.LatestOperation(row.ID).Kind) + " has it now"
		} else if !all[i].MissingAt.IsZero() {
			out.Problem = "Its account does not list it any more"
		} else {
			fill(all[i], &out)
		}
		if out.Problem == "" {
			d.Can = append(d.Can, out.ID)
		}
		if len(d.Rows) < bulkShown {
			d.Rows = append(d.Rows, out)
		}
	}

	return nil
}

// placed is the assignment of a server.
func placed(row records.ServerRow) string {
	if row.ClusterID == "" {
		return "In no cluster"
	}
	text := page.RoleTitle(row.Role) + " of " + row.Cluster
	if row.Hostname != "" {
		text += ", node " + row.Hostname
	}
	return text
}

// manyView is the page.
func (s *Site) manyView(r *http.Request, d manyData, body func(manyData) templ.Component, same ...page.Command) page.View {
	q := url.Values{"server": page.SelectedServers(r)}
	if r.URL.Query().Get("all") == "true" {
		q = url.Values{"all": {"true"}, "of": {r.URL.Query().Get("of")}}
	}
	return page.View{
		Title: d.Title, Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: d.Path + "?" + q.Encode(),
		Body: func([]fleet.LogLine) templ.Component { return body(d) }, Commands: same,
	}
}

// InstallMany leads to the install wizard, for the chosen servers or all that the filter chooses.
func (s *Site) InstallMany(w http.ResponseWriter, r *http.Request) error {
	ids, err := s.chosenOrAll(r)
	if err != nil {
		return err
	}
	if len(ids) > page.MaxWizardServers {
		return fleet.Errorf(fleet.Invalid, "you chose %d servers; the install wizard takes at most %d", len(ids), page.MaxWizardServers).WithHint("choose fewer, for example by location or cluster")
	}
	http.Redirect(w, r, "/install?"+url.Values{"server": ids}.Encode(), http.StatusSeeOther)
	return nil
}

// RescueMany asks before servers are booted into the rescue system.
func (s *Site) RescueMany(r *http.Request) (page.View, error) {
	d := manyData{Path: "/rescue", Title: "Boot the rescue system"}
	err := s.many(r, &d, func(v fleet.Server, row *manyRow) {
		row.Becomes, row.Loss = "Rescue system", "What runs on it stops without warning. Talos Manager only reads its disks."
		if v.Provider == fleet.Manual {
			row.Loss = "Nothing restarts: boot its rescue system yourself. Talos Manager only reads its disks."
		}
		if v.State == fleet.Ready || v.State == fleet.Configured {
			row.Problem = "It is a node; take it out of its cluster first"
		}
	})
	return s.manyView(r, d, rescueManyPage, page.Command{Label: "Boot them into the rescue system", CLI: "server rescue SERVER", API: "POST /api/v1/servers/SERVER/rescue"}), err
}

func (s *Site) DoRescueMany(w http.ResponseWriter, r *http.Request) error {
	return s.forMany(w, r, s.RescueMany, "/operations?state=active", "Booting the rescue system on ", func(actor, id string) error {
		_, err := s.Operations.Rescue(r.Context(), actor, id)
		return err
	})
}

// unchanged is what a choice says that leaves a field of each server as it is; no id looks like it.
const unchanged = "as-it-is"

// AssignMany asks for the assignment of many servers.
func (s *Site) AssignMany(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := manyData{Path: "/servers/assign", Title: "Assign servers"}
	err := s.many(r, &d, func(v fleet.Server, row *manyRow) {
		if v.IsNode() {
			row.Problem = "It runs as a node; take it out of its cluster first"
		}
	})
	if err != nil {
		return page.View{}, err
	}

	asIs := page.Option{Value: unchanged, Name: "As it is"}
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
	return s.manyView(r, d, assignManyPage, page.Command{
		Label: "Assign servers", CLI: "server assign SERVER SERVER --cluster CLUSTER --role worker", API: `PATCH /api/v1/servers/SERVER/assignment {"cluster": "CLUSTER", "role": "worker"}`,
	}), nil
}

func (s *Site) DoAssignMany(w http.ResponseWriter, r *http.Request) error {
	change := client.AssignmentChange{}
	for name, field := range map[string]**string{"cluster": &change.Cluster, "config": &change.Config, "schematic": &change.Schematic} {
		if value := r.PostFormValue(name); value != unchanged && r.PostForm.Has(name) {
			*field = &value
		}
	}
	if role := r.PostFormValue("role"); role != "" && role != unchanged {
		change.Role = &role
	}
	if change == (client.AssignmentChange{}) {
		return s.RejectForm(w, r, s.AssignMany, fleet.Errorf(fleet.Invalid, "nothing would change").WithHint("choose a cluster, a role, a config or a schematic"))
	}
	said := "Assigned: "
	if change.Cluster != nil && *change.Cluster == records.Unassigned {
		nothing := ""
		change, said = client.AssignmentChange{Cluster: &nothing}, "Taken out of their clusters: "
	}
	return s.forMany(w, r, s.AssignMany, "/servers", said, func(actor, id string) error {
		_, err := s.Manager.Assign(r.Context(), actor, id, change)
		return err
	})
}

// VswitchMany asks which vSwitch many servers are to be in.
func (s *Site) VswitchMany(r *http.Request) (page.View, error) {
	d := manyData{Path: "/servers/vswitch", Title: "Move servers into a vSwitch"}
	lans, err := s.Store.VSwitches(r.Context(), "")
	if err != nil {
		return page.View{}, err
	}

	called := page.Names{}
	for _, v := range lans {
		called[v.ID] = v.Name
	}
	d.VSwitches = []page.Option{{Value: "", Name: "None: take them out"}}

	for _, v := range lans {
		if v.MissingAt.IsZero() {
			d.VSwitches = append(d.VSwitches, page.Option{Value: v.ID, Name: fmt.Sprintf("%s, VLAN %d", v.Name, v.VLAN)})
		}
	}

	err = s.many(r, &d, func(v fleet.Server, row *manyRow) {
		row.Now = "In no vSwitch"
		if v.VSwitchID != "" {
			row.Now = "In vSwitch " + called[v.VSwitchID]
		}
		if v.Provider != fleet.HetznerRobot {
			row.Problem = "Only a dedicated server of Robot can be in a vSwitch"
		}
	})

	return s.manyView(r, d, vswitchManyPage, page.Command{Label: "Move one of them", CLI: "server vswitch SERVER VSWITCH", API: `PATCH /api/v1/servers/SERVER {"vSwitch": "VSWITCH-ID"}`}), err
}

func (s *Site) DoVSwitchMany(w http.ResponseWriter, r *http.Request) error {
	to := r.PostFormValue("vswitch")
	return s.forMany(w, r, s.VswitchMany, "/operations?state=active", "Asking Robot to change the vSwitch of ", func(actor, id string) error {
		_, err := s.Operations.SetVSwitch(r.Context(), actor, id, to)
		return err
	})
}

// forMany does something to each chosen server; one that is refused does not keep the others from it.
func (s *Site) forMany(w http.ResponseWriter, r *http.Request, ask page.Loader, next, said string, do func(actor, id string) error) error {
	ids := page.SelectedServers(r)
	if len(ids) == 0 || len(ids) > bulkMost {
		return s.RejectForm(w, r, ask, fleet.Errorf(fleet.Invalid, "you chose no server, or more than %d", bulkMost).WithHint("tick some in the table of servers"))
	}
	if _, err := s.ServersByRef(r.Context(), ids); err != nil { // one that is gone: nothing is begun
		return s.RejectForm(w, r, ask, err)
	}

	var left []string
	var problems []error
	for _, id := range ids {
		err := r.Context().Err()
		if err == nil {
			err = do(access.Actor(r.Context()), id)
		}
		if err != nil {
			left, problems = append(left, id), append(problems, err)
		}
	}

	if len(problems) == 0 {
		return s.RedirectDone(w, r, next, said+page.FormatCount(len(ids), "server"))
	}
	r.PostForm["server"] = left // the page shows those that are left
	r.PostForm.Del("servers")
	return s.RejectForm(w, r, ask, page.SummarizeRejections(problems, said, len(ids)-len(problems)))
}

package installs

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// wizardClusterData is the first step: which servers, of which cluster, as what.
type wizardClusterData struct {
	wizardData

	Free       choiceData // as long as none is chosen
	Chosen     fleet.Cluster
	Proposals  []manage.Proposal // for each server, if a cluster is chosen
	Clusters   []page.Option
	Schematics []page.Option
	Schematic  string // of the chosen cluster, its name
	New        clusterProposal
	Several    bool // they belong to different clusters
}

// clusterProposal is what the form for a new cluster offers.
type clusterProposal struct {
	Talos, Kubernetes string // the newest version known, and its default
	Suggested         string // endpoint
	Schematics        []page.Option
}

// WizardCluster is the first step.
func (s *Site) WizardCluster(r *http.Request) (page.View, error) {
	ctx := r.Context()
	d := wizardClusterData{}
	var err error
	if d.wizardData, err = s.wizardServers(ctx, wizardOf(r), "/install"); err != nil {
		return page.View{}, err
	}

	if len(d.Servers) == 0 {
		if d.Free, err = s.choice(ctx, choiceFilterOf(r.URL.Query())); err != nil {
			return page.View{}, err
		}
	} else if err := s.wizardClusters(ctx, &d); err != nil {
		return page.View{}, err
	}

	same := []page.Command{}
	if d.Chosen.ID != "" {
		same = append(same, page.Command{
			Label: "Assign them", CLI: "server assign " + d.names() + " --cluster " + d.Chosen.Name,
			API: "PATCH /api/v1/servers/" + d.Servers[0].ID + `/assignment {"cluster": "` + d.Chosen.Name + `", "role": "` + string(d.Proposals[0].Role) + `"}`,
		})
	}

	v := d.view(page.View{
		Body:     func([]fleet.LogLine) templ.Component { return wizardClusterPage(d) },
		Commands: append(same, page.Command{Label: "List servers", CLI: "server list", API: "GET /api/v1/servers"}),
	})
	if len(d.Servers) == 0 {
		v.Address, v.Scripts = d.Free.address(d.Free.Filter.Page), []string{"servers.js"}
	}
	return v, nil
}

// freeServers are those that Talos can be installed on now: without a cluster first.
func (s *Site) freeServers(ctx context.Context, f records.ServerFilter) ([]records.ServerRow, error) {
	f.Page = 0
	o := f.StoreFilter()
	o.States, o.WithoutFacts = []fleet.State{fleet.Known, fleet.Broken}, true
	all, err := s.Store.Servers(ctx, o)
	if err != nil {
		return nil, err
	}
	standing, err := s.LoadStanding(ctx)
	if err != nil {
		return nil, err
	}
	n, err := s.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(v fleet.Server) bool { return standing.IsBusy(v.ID) })
	slices.SortStableFunc(all, func(a, b fleet.Server) int {
		return cmp.Compare(len(a.Assignment.ClusterID), len(b.Assignment.ClusterID))
	})
	return records.ServerRows(all, n, standing), nil
}

// wizardClusters chooses the cluster, if that was not done, and says what the servers could be in it.
func (s *Site) wizardClusters(ctx context.Context, d *wizardClusterData) error {
	all, err := s.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	d.Clusters = page.BuildOptions(nil, all, func(c fleet.Cluster) page.Option { return page.Option{Value: c.ID, Name: c.Name} })

	if d.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "From the cluster"}); err != nil {
		return err
	}
	d.New.Talos = s.Manager.DefaultTalos(ctx)
	d.New.Kubernetes, d.New.Suggested = machineconfig.DefaultKubernetesFor(d.New.Talos), records.SuggestEndpoint(d.Servers)
	if d.New.Suggested == "" && d.Servers[0].IPv4 != "" {
		d.New.Suggested = "https://" + d.Servers[0].IPv4 + ":6443"
	}

	if d.New.Schematics, err = s.SchematicOptions(ctx, page.Option{Value: "", Name: "Plain Talos"}); err != nil {
		return err
	}
	if d.Cluster == "" {
		d.Cluster, d.Several = commonCluster(d.Servers, all)
	}

	i := slices.IndexFunc(all, func(c fleet.Cluster) bool { return c.ID == d.Cluster || c.Name == d.Cluster })
	if i < 0 {
		return nil
	}
	d.Chosen = all[i]
	d.Schematic = cmp.Or(page.OptionNames(d.New.Schematics)[d.Chosen.SchematicID], "Plain Talos")
	members, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: d.Chosen.ID, IncludeMissing: true, WithoutFacts: true})
	d.Proposals = manage.ProposeAssignments(d.Chosen, members, d.Servers)
	return err
}

// commonCluster is the one that servers belong to, or the only one there is.
func commonCluster(servers []fleet.Server, all []fleet.Cluster) (id string, several bool) {
	for _, v := range servers {
		switch of := v.Assignment.ClusterID; {
		case of == "" || of == id:
		case id != "":
			return "", true
		default:
			id = of
		}
	}
	if id == "" && len(all) == 1 {
		return all[0].ID, false
	}
	return id, false
}

// WizardNewCluster creates a cluster, and goes on with it.
func (s *Site) WizardNewCluster(w http.ResponseWriter, r *http.Request) error {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	next := wizardOf(r)
	c, err := s.Manager.CreateCluster(r.Context(), access.Actor(r.Context()), client.NewCluster{
		Name: value("name"), Endpoint: value("endpoint"), TalosVersion: value("talos"), KubernetesVersion: value("kubernetes"),
		Schematic: value("schematic"), PrivateNetwork: value("privateNetwork"),
	})
	if err != nil {
		return s.RejectForm(w, r, s.WizardCluster, err)
	}
	next.Cluster = c.ID
	return s.RedirectDone(w, r, next.address("/install"), "Created "+c.Name)
}

// WizardAssign changes the assignments of the servers. One that is refused does not keep the others from it.
func (s *Site) WizardAssign(w http.ResponseWriter, r *http.Request) error {
	next := wizardOf(r)
	if len(next.Refs) == 0 {
		return s.RejectForm(w, r, s.WizardCluster, fleet.Errorf(fleet.Invalid, "no server was chosen").WithHint("tick the servers for Talos"))
	}
	refused := s.ForEachServer(r, next.Refs, func(v fleet.Server) error {
		value := func(name string) *string {
			if !r.PostForm.Has(name + "-" + v.ID) {
				return nil
			}
			text := strings.TrimSpace(r.PostFormValue(name + "-" + v.ID))
			return &text
		}
		role := r.PostFormValue("role-" + v.ID)
		_, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), v.ID, client.AssignmentChange{
			Cluster: &next.Cluster, Role: &role, Hostname: value("hostname"), PrivateIP: value("privateIP"), Schematic: value("schematic"),
		})
		return err
	})
	if refused.Err != nil {
		return s.RejectForm(w, withRefusals(r, refused.RowErrors), s.WizardCluster, refused.Err)
	}
	next.Cluster = ""

	return s.RedirectDone(w, r, next.address("/install/disks"), "Assigned "+page.FormatCount(len(next.Refs), "server")+". No machine was touched")
}

package installs

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// PrepareServers handles the wizard's first page. It assigns the ticked servers, and reads the disks that are not known. No
// server restarts unless all were assigned.
func (s *Site) PrepareServers(w http.ResponseWriter, r *http.Request) error {
	selected, err := s.loadTickedServers(r)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServersPage, err)
	}
	var result records.BulkResult
	if r.PostForm.Has("target") || page.MayAnywhere(r.Context(), "assign-server") { // an operator's form keeps the assignments
		cluster, roles, err := s.chooseClusterAndRoles(r, selected.Servers)
		if err != nil {
			return s.RejectForm(w, r, s.LoadServersPage, err)
		}
		r.PostForm.Set("target", cluster.ID) // a rejected form must not create the cluster again
		if result, err = s.assignServers(r, cluster, selected.Servers, roles); err != nil {
			return err
		}
	}
	if result.Err == nil {
		result = s.readDisks(r, selected.Servers, selected.needsReading)
	}
	if result.Err != nil {
		return s.RejectForm(w, withRowErrors(r, result.RowErrors), s.LoadServersPage, result.Err)
	}
	s.DeleteSentForm(r)
	http.Redirect(w, r, serversURL(planPath, records.ServerIDs(selected.Servers)), http.StatusSeeOther)
	return nil
}

// loadTickedServers returns the ticked servers, or all that match the list's filter.
func (s *Site) loadTickedServers(r *http.Request) (selected selection, err error) {
	refs := page.SelectedServers(r)
	if r.PostFormValue("all") == "true" {
		if refs, err = s.listMatchingIDs(r.Context(), r.PostFormValue("list")); err != nil {
			return selected, err
		}
	}
	if selected, err = s.loadSelection(r.Context(), refs); err != nil {
		return selected, err
	}
	return selected, selected.checkUnchanged()
}

// listMatchingIDs returns the available servers that match a list's query, as many as the wizard takes.
func (s *Site) listMatchingIDs(ctx context.Context, query string) ([]string, error) {
	q, err := url.ParseQuery(query)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "read the filter of servers: %w", err)
	}
	filter := candidateFilter(parseListFilter(q))
	filter.Limit, filter.Offset, filter.WithoutFacts = 0, 0, true
	all, err := s.Store.Servers(ctx, filter)
	if err != nil {
		return nil, err
	}
	none, err := s.loadSelection(ctx, nil)
	all = slices.DeleteFunc(all, func(v fleet.Server) bool { return none.obstacle(v) != "" })
	return records.ServerIDs(all[:min(len(all), page.MaxWizardServers)]), err
}

// chooseClusterAndRoles returns the form's cluster, which it creates if necessary, and the role of each server.
func (s *Site) chooseClusterAndRoles(r *http.Request, servers []fleet.Server) (c fleet.Cluster, roles []fleet.Role, err error) {
	if ref := r.PostFormValue("target"); ref != "" {
		if c, err = s.Store.Cluster(r.Context(), ref); err != nil {
			return c, nil, err
		}
	}
	hasPlanes, err := s.hasControlPlanes(r.Context(), c, servers)
	if err != nil {
		return c, nil, err
	}

	roles = fleet.DefaultRoles(servers, hasPlanes) // servers on other pages of the list have no field
	for i, v := range servers {
		if role := r.PostFormValue("role-" + v.ID); role != "" {
			roles[i] = fleet.Role(role)
		}
	}
	fleet.ResolveRoles(roles, hasPlanes)
	if c.ID != "" {
		return c, roles, nil
	}

	first := slices.Index(roles, fleet.ControlPlane)
	if first < 0 {
		return c, nil, fleet.Errorf(fleet.Invalid, "a new cluster needs a control plane").WithHint("give one or three of the ticked servers that role")
	}
	c, err = s.createCluster(r, servers[first])
	return c, roles, err
}

func (s *Site) createCluster(r *http.Request, firstPlane fleet.Server) (fleet.Cluster, error) {
	if err := page.Check(r.Context(), "create-cluster", rights.Everywhere); err != nil {
		return fleet.Cluster{}, err
	}
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	n := client.NewCluster{
		Name: value("name"), Endpoint: value("endpoint"), TalosVersion: value("talos"), KubernetesVersion: value("kubernetes"),
		Schematic: value("schematic"), PrivateNetwork: value("privateNetwork"), Firewall: field.IsTrue(value("firewall")),
	}
	if n.Endpoint == "" {
		n.Endpoint = "https://" + net.JoinHostPort(firstPlane.Address(), "6443")
	}
	return s.Manager.CreateCluster(r.Context(), access.Actor(r.Context()), n)
}

// assignServers gives each server its role in c, with a free node name and private address.
func (s *Site) assignServers(r *http.Request, c fleet.Cluster, servers []fleet.Server, roles []fleet.Role) (records.BulkResult, error) {
	ctx, ids := r.Context(), records.ServerIDs(servers)
	members, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return records.BulkResult{}, err
	}
	proposals := manage.ProposeAssignments(c, members, servers)
	return s.ForEachServer(r, ids, func(v fleet.Server) error {
		i := slices.Index(ids, v.ID)
		if a := v.Assignment; a.ClusterID == c.ID && a.Role == roles[i] && !a.Draft {
			return nil
		}
		for _, clusterID := range []string{c.ID, v.Assignment.ClusterID} {
			if err := page.Check(ctx, "assign-server", clusterID); err != nil {
				return err
			}
		}
		role := string(roles[i])
		change := client.AssignmentChange{Cluster: &c.ID, Role: &role, Hostname: &proposals[i].Hostname, PrivateIP: &proposals[i].PrivateIP}
		_, err := s.Manager.Assign(ctx, access.Actor(ctx), v.ID, change)
		return err
	}), nil
}

// readDisks boots the rescue system on the servers that wanted accepts.
func (s *Site) readDisks(r *http.Request, servers []fleet.Server, wanted func(fleet.Server) bool) records.BulkResult {
	servers = slices.DeleteFunc(slices.Clone(servers), func(v fleet.Server) bool { return !wanted(v) })
	return s.ForEachServer(r, records.ServerIDs(servers), func(v fleet.Server) error {
		_, err := s.InstallOps.Rescue(r.Context(), access.Actor(r.Context()), v.ID)
		return err
	})
}

// ReadDisks handles the button that reads the disks of some servers of the plan.
func (s *Site) ReadDisks(w http.ResponseWriter, r *http.Request) error {
	choices := parsePlanChoices(r)
	selected, err := s.loadSelection(r.Context(), strings.Fields(r.PostFormValue("read")))
	if err == nil {
		err = selected.checkUnchanged()
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadPlanPage, err)
	}
	result := s.readDisks(r, selected.Servers, func(v fleet.Server) bool { return !selected.isReading(v) })
	if result.Err != nil {
		return s.RejectForm(w, withRowErrors(r, result.RowErrors), s.LoadPlanPage, result.Err)
	}
	http.Redirect(w, r, choices.url(), http.StatusSeeOther)
	return nil
}

package installs

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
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
		result = s.assignServers(r, selected.Servers)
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
		return nil, fleet.Errorf(fleet.Invalid, "read the server filter: %w", err)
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

// assignServers adds servers to the form's cluster, which it creates if necessary.
func (s *Site) assignServers(r *http.Request, servers []fleet.Server) records.BulkResult {
	ids := records.ServerIDs(servers)
	req := client.AssignRequest{Cluster: r.PostFormValue("target")}
	if req.Cluster == "" {
		n, err := field.ReadForm[client.NewCluster](r.PostForm)
		if err != nil {
			return records.BulkResult{Err: err}
		}
		n.PrivateNetwork = cmp.Or(n.PrivateNetwork, strings.TrimSpace(r.PostFormValue("privateNetwork"))) // its released name
		req.NewCluster = &n
	}
	for _, id := range ids { // servers on other pages of the list have no field, and get their default role
		req.Servers = append(req.Servers, client.ServerRole{Server: id, Role: r.PostFormValue("role-" + id)})
	}

	added, err := s.Manager.AssignServers(r.Context(), access.Actor(r.Context()), manage.AssignRequest{AssignRequest: req, Reassign: true})
	if err != nil {
		return records.BulkResult{Err: err}
	}
	r.PostForm.Set("target", added.Cluster.ID) // a rejected form must not create the cluster again
	return s.ForEachServer(r, ids, func(v fleet.Server) error { return added.Members[slices.Index(ids, v.ID)].Err })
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

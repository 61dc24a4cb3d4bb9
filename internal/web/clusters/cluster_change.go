package clusters

import (
	"net/http"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// clusterPlan is what a change of a cluster would do to machine configs.
type clusterPlan struct {
	Plan    patches.Plan
	Problem page.Notice // why there is none
}

// ChangeCluster saves a change of a cluster's record, and shows the tab it came from.
func (s *Site) ChangeCluster(w http.ResponseWriter, r *http.Request) error {
	load, path := s.ClusterSettings, "/settings"
	if r.PostFormValue("form") == "versions" {
		load, path = s.ClusterVersions, "/versions"
	}
	change, err := field.ReadForm[client.ClusterChange](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, load, err)
	}
	c, err := s.Manager.UpdateCluster(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, load, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID+path, "Saved "+c.Name+"; machines keep what they have until they are installed or given a new config")
}

// planning says whether a page was asked what a change would do.
func planning(r *http.Request) bool { return r.URL.Query().Get("plan") == "yes" }

// planOf says what the change in a page's address would do, nil if it has none.
func (s *Site) planOf(r *http.Request, c fleet.Cluster) *clusterPlan {
	if !planning(r) {
		return nil
	}
	change, err := field.ReadForm[client.ClusterChange](r.URL.Query())
	var out clusterPlan
	var to patches.Change
	if err == nil {
		to.Cluster, err = s.Manager.PreviewClusterChange(r.Context(), c.ID, change)
	}
	if err == nil {
		out.Plan, err = s.Manager.Plan(r.Context(), to, patches.PlanOptions{})
	}
	if err == nil {
		return &out
	}
	n := page.ErrorNotice(err)
	n.Hint = page.Capitalize(n.Hint)
	return &clusterPlan{Problem: n}
}

// proposed is what a field of a change stands at: what a plan was asked for, or what is recorded.
func proposed(r *http.Request, name, recorded string) string {
	if q := r.URL.Query(); planning(r) && q.Has(name) {
		return q.Get(name)
	}
	return recorded
}

// ChangeEndpoint gives a cluster another endpoint, and shows the operation that tells its nodes.
func (s *Site) ChangeEndpoint(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.SetEndpoint(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), cluster.EndpointOptions{
		Endpoint: r.PostFormValue("endpoint"), InvalidateTokens: r.PostFormValue("tokens") != "",
	})
	if err != nil {
		return s.RejectForm(w, r, s.ClusterSettings, err)
	}
	return s.RedirectDone(w, r, "/operations/"+op.ID, "Its nodes are told")
}

package clusters

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LoadBootstrapPage loads the page that starts etcd of a new cluster. It redirects to a bootstrap that is already running.
func (s *Site) LoadBootstrapPage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	active, err := s.Store.Operations(r.Context(), store.OperationFilter{ClusterID: c.ID, Kind: verb.Bootstrap.Kind, Active: true, Limit: 1})
	if err != nil {
		return page.View{}, err
	}
	if len(active) > 0 {
		return page.View{}, page.RedirectError{To: page.RunURL(active...)}
	}
	controlPlanes, err := s.Store.CountServers(r.Context(), store.ServerFilter{ClusterID: c.ID, Role: fleet.ControlPlane})
	if err != nil {
		return page.View{}, err
	}

	title := "Bootstrap etcd of " + c.Name
	form := page.ActionForm{
		Name: "bootstrap", Title: title, Post: "/clusters/" + c.ID + "/bootstrap", Button: title, Back: "/clusters/" + c.ID, Small: true,
		Summary: "Bootstraps etcd once, on the first available control plane. Installing a control plane does this automatically.",
	}
	switch {
	case !c.BootstrappedAt.IsZero():
		form.Refusal = "etcd is already bootstrapped. A second bootstrap would cause a split brain."
	case controlPlanes == 0:
		form.Refusal = c.Name + " has no control plane yet. Add one first."
	}
	command := page.Command{Label: "Bootstrap a new cluster", CLI: "cluster bootstrap " + c.Name + " --wait", API: "POST /api/v1/clusters/" + c.Name + "/bootstrap"}
	return actionView(c, form, page.ActionPage(form), command), nil
}

func (s *Site) BootstrapCluster(w http.ResponseWriter, r *http.Request) error {
	op, err := s.ClusterOps.Bootstrap(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadBootstrapPage, err)
	}
	return s.RedirectToRun(w, r, op)
}

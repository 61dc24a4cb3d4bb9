package clusters

import (
	"cmp"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// LoadEndpointPage loads the page that changes the address of a cluster's Kubernetes API.
func (s *Site) LoadEndpointPage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	warning, err := s.Manager.EndpointWarning(r.Context(), c)
	if err != nil {
		return page.View{}, err
	}

	form := page.ActionForm{
		Name: "endpoint", Title: "Change the endpoint of " + c.Name, Post: "/clusters/" + c.ID + "/endpoint", Button: "Change endpoint", Back: "/clusters/" + c.ID, Small: true,
		Summary: "Applies the new Kubernetes API endpoint to all running nodes. No node reboots, but the API servers restart one at a time.",
	}
	command := page.Command{
		Label: "Change its endpoint", CLI: "cluster endpoint " + c.Name + " https://HOST:6443 --wait",
		API: "POST /api/v1/clusters/" + c.Name + `/endpoint {"endpoint": "https://HOST:6443"}`,
	}
	return actionView(c, form, endpointPage(form, cmp.Or(r.URL.Query().Get("endpoint"), c.Endpoint), warning), command), nil
}

func (s *Site) ChangeEndpoint(w http.ResponseWriter, r *http.Request) error {
	options := cluster.EndpointOptions{Endpoint: r.PostFormValue("endpoint"), InvalidateTokens: r.PostFormValue("tokens") != ""}
	op, err := s.ClusterOps.SetEndpoint(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), options)
	if err != nil {
		return s.RejectForm(w, r, s.LoadEndpointPage, err)
	}
	return s.RedirectToRun(w, r, op)
}

package clusters

import (
	"context"
	"fmt"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LoadDeletePage loads the page that deletes a cluster without servers.
func (s *Site) LoadDeletePage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	servers, err := s.Store.CountServers(r.Context(), store.ServerFilter{ClusterID: c.ID, IncludeMissing: true})
	if err != nil {
		return page.View{}, err
	}
	losses, err := s.loadLosses(r.Context(), c)
	if err != nil {
		return page.View{}, err
	}

	form := page.ActionForm{
		Name: "delete", Title: "Delete cluster " + c.Name, Post: "/clusters/" + c.ID + "/delete", Button: "Delete " + c.Name + " and its secrets", Back: "/clusters/" + c.ID,
		Summary: "Removes the cluster from the manager. You lose access to any of its nodes that are still running.", LosesData: true, Small: true,
	}
	if servers > 0 {
		form.Refusal = fmt.Sprintf("%s still has %s. Destroy or detach %s first.",
			c.Name, fleet.FormatCount(servers, "server"), fleet.Plural(servers, "it", "them"))
		form.Instead = []page.Action{
			{Label: "Destroy all servers…", Href: form.Back + "/destroy?deleteRecord=true"},
			{Label: "View servers", Href: "/servers?cluster=" + c.ID},
		}
	}
	command := page.Command{Label: "Delete it and its secrets", CLI: "cluster delete " + c.Name, API: "DELETE /api/v1/clusters/" + c.Name}
	return actionView(c, form, deletePage(form, c.Name, losses), command), nil
}

// loadLosses lists what is deleted with a cluster.
func (s *Site) loadLosses(ctx context.Context, c fleet.Cluster) ([]string, error) {
	losses := []string{"The secrets of " + c.Name}
	patches := 0
	for _, ref := range ownLayers(c.ID) {
		layer, draft, err := s.Manager.Layer(ctx, ref)
		if err != nil {
			return nil, err
		}
		patches += max(len(layer.Patches), len(draft.Patches))
	}
	if patches > 0 {
		losses = append(losses, fmt.Sprintf("Its patches (%d) and their history", patches))
	}

	rules, err := s.Store.Rules(ctx, c.ID)
	ownRules := 0
	for _, rule := range rules {
		if rule.ClusterID == c.ID {
			ownRules++
		}
	}
	if ownRules > 0 {
		losses = append(losses, fleet.FormatCount(ownRules, "rule")+" for labels and taints")
	}
	return losses, err
}

func (s *Site) DeleteCluster(w http.ResponseWriter, r *http.Request) error {
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "delete cluster "+c.Name, c.Name); err != nil {
		return s.RejectForm(w, r, s.LoadDeletePage, err)
	}
	if err := s.Manager.DeleteCluster(r.Context(), access.Actor(r.Context()), c.ID); err != nil {
		return s.RejectForm(w, r, s.LoadDeletePage, err)
	}
	return s.RedirectDone(w, r, "/clusters", "Deleted cluster "+c.Name)
}

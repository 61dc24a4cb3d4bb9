package clusters

import (
	"context"
	"net/http"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type addonsData struct {
	ClusterID string
	Addons    []client.Addon
	FileNote  page.FileNote
}

// LoadAddonsPage loads the tab with a cluster's installed and available add-ons.
func (s *Site) LoadAddonsPage(r *http.Request) (page.View, error) {
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	c := f.Cluster
	addons, err := s.Manager.Addons(r.Context(), c.ID)
	if err != nil {
		return page.View{}, err
	}
	files, err := s.Store.FileParts(r.Context(), c.ID)
	if err != nil {
		return page.View{}, err
	}

	d := addonsData{ClusterID: c.ID, Addons: addons, FileNote: page.FileParts(files).ListNote(c.ID, "addons")}
	card := page.NewPart("cluster-addons", d, addonsCard)
	v := f.view("/addons", card.Component, card)
	v.Commands = []page.Command{
		{Label: "List its add-ons", CLI: "addon list " + c.Name, API: "GET /api/v1/clusters/" + c.Name + "/addons"},
	}
	return v, nil
}

func addonStatus(a client.Addon) page.Status {
	label := fleet.Capitalize(a.State)
	switch {
	case a.State == client.AddonInstalled && len(a.Problems) > 0:
		return page.Status{Tone: page.Broken, Label: "Unhealthy"}
	case a.State == client.AddonFailed, len(a.Problems) > 0:
		return page.Status{Tone: page.Broken, Label: label}
	case a.State == client.AddonInstalled:
		return page.Status{Tone: page.Ok, Label: label}
	}
	return page.Status{Tone: page.Working, Label: label}
}

// addonActions returns the actions that the viewer may take on an add-on.
func addonActions(ctx context.Context, clusterID string, a client.Addon) []string {
	if a.HoldsToken {
		clusterID = rights.Everywhere
	}
	builtin, _ := addon.Lookup(a.Name)
	switch {
	case !page.May(ctx, "change-addon", clusterID):
		return nil
	case !a.IsManaged():
		return []string{client.AddonInstall}
	case a.State == client.AddonRemoving:
		return []string{client.AddonDetach, client.AddonRemove}
	case builtin.IsCNI:
		return []string{client.AddonUpgrade, client.AddonDetach}
	}
	return []string{client.AddonUpgrade, client.AddonDetach, client.AddonRemove}
}

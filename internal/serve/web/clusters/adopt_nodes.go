package clusters

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type adoptNodesData struct {
	ID, Name  string
	Unadopted []fleet.Server    // servers that are known to run as its nodes; at most page.MaxNodeRows
	Result    *page.AdoptResult // nil before the form is sent
}

// LoadAdoptNodesPage loads the page that takes over the running nodes of a recorded cluster.
func (s *Site) LoadAdoptNodesPage(r *http.Request) (page.View, error) {
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	d := adoptNodesData{ID: f.Cluster.ID, Name: f.Cluster.Name, Result: page.SentFormFrom(r.Context()).Adopted}
	for _, g := range f.nodes {
		if g.Sample.IsUnadopted() && len(d.Unadopted) < page.MaxNodeRows {
			d.Unadopted = append(d.Unadopted, g.Sample)
		}
	}

	v := f.view("/adopt", adoptNodesPage(d))
	v.Title, v.Crumbs = "Adopt nodes", crumbs(f.Cluster)
	v.Commands = []page.Command{
		{Label: "Adopt the nodes of a running cluster", CLI: "cluster adopt " + d.Name, API: "POST /api/v1/clusters/" + d.Name + "/adopt {}"},
		{Label: "Adopt specific nodes", CLI: "server adopt SERVER --cluster " + d.Name, API: "POST /api/v1/clusters/" + d.Name + `/adopt {"servers": ["SERVER"]}`},
		{Label: "Show config drift", CLI: "plan --running", API: `POST /api/v1/plan {"running": true}`},
	}
	return v, nil
}

// AdoptNodes takes over every server that answers as a node of the cluster.
func (s *Site) AdoptNodes(w http.ResponseWriter, r *http.Request) error {
	return s.AdoptAndRedirect(w, r, r.PathValue("ref"), s.LoadAdoptNodesPage)
}

// redirectToAdoption continues from a cluster that was created with existing secrets, and shows what was imported from the file.
func (s *Site) redirectToAdoption(w http.ResponseWriter, r *http.Request, c fleet.Cluster, taken takeover.Report) error {
	s.DeleteSentForm(r)
	return s.RedirectWithForm(w, r, "/clusters/"+c.ID+"/adopt", page.SentForm{
		InputOnly: true, Adopted: &page.AdoptResult{Imported: taken.Imported, Differences: taken.Skipped}, Notice: &page.Notice{Tone: page.Ok, Text: "Created " + c.Name + ". Now adopt its nodes"},
	})
}

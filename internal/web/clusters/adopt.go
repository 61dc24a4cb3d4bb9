package clusters

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// adoptData is the page that takes over the nodes of a cluster that runs already.
type adoptData struct {
	Row   records.ClusterRow
	Found []fleet.Server    // that are known to run as its nodes
	Done  *page.AdoptResult // nil: nobody asked yet
}

func (s *Site) AdoptPage(r *http.Request) (page.View, error) {
	b, err := s.clusterBase(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := adoptData{Row: b.Row, Done: page.SentFormFrom(r.Context()).Adopted}
	for _, v := range b.Nodes {
		if v.IsUnadopted() {
			d.Found = append(d.Found, v)
		}
	}
	v := clusterView(b, "/nodes")
	v.Title, v.Address, v.ReloadOn = "Take over nodes", "/clusters/"+b.Row.ID+"/adopt", nil
	v.Body = func([]fleet.LogLine) templ.Component { return adoptTab(d) }
	v.Commands = []page.Command{
		{Label: "Take over the nodes of a cluster that runs already", CLI: "cluster adopt " + b.Row.Name, API: "POST /api/v1/clusters/" + b.Row.Name + "/adopt {}"},
		{Label: "Take over some of them", CLI: "server adopt SERVER --cluster " + b.Row.Name, API: "POST /api/v1/clusters/" + b.Row.Name + `/adopt {"servers": ["SERVER"]}`},
		{Label: "Show what its nodes run differently from the records", CLI: "plan --running", API: `POST /api/v1/plan {"running": true}`},
	}
	return v, nil
}

// AdoptNodes takes over whatever runs as a node of the cluster.
func (s *Site) AdoptNodes(w http.ResponseWriter, r *http.Request) error {
	return s.AdoptAndRedirect(w, r, r.PathValue("ref"), s.AdoptPage)
}

// tookOver leads from a new cluster to the page that finds its nodes, and says what its file said.
func (s *Site) tookOver(w http.ResponseWriter, r *http.Request, c fleet.Cluster, taken manage.TakeoverReport) error {
	s.DeleteSentForm(r)
	return s.RedirectWithForm(w, r, "/clusters/"+c.ID+"/adopt", page.SentForm{
		InputOnly: true, Adopted: &page.AdoptResult{Imported: taken.Imported, Differences: taken.Skipped}, Notice: &page.Notice{Tone: page.Ok, Text: "Created " + c.Name + ". Now take over its nodes"},
	})
}

func adoptRisk() page.Risk {
	return page.Risk{
		Steps: []string{
			"All servers that are not installed are asked. Those that answer with the certificates of this cluster are its nodes.",
			"They are recorded with their role, name and versions. What somebody set in their machine configs becomes patches.",
		},
		Lost:       "nothing. No machine changes.",
		Safeguards: []string{"A machine that answers as another one, or in another role than it is assigned, is not taken over."},
	}
}

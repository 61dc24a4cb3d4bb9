package clusters

import (
	"net/http"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// maxCostItems limits a table's rows. Servers with different prices do not share a row.
const maxCostItems = 100

// LoadFleetCostPage loads the cost of all clusters, and of what belongs to none.
func (s *Site) LoadFleetCostPage(r *http.Request) (page.View, error) {
	costs, err := s.Manager.Costs(r.Context())
	return costView("/cost", "cluster cost", page.NewPart("cost", costs, fleetCost)), err
}

// LoadCostPage loads the cost of a cluster and its node pools.
func (s *Site) LoadCostPage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	costs, err := s.Manager.Costs(r.Context())
	v := costView("/clusters/"+c.ID+"/cost", "cluster cost "+c.Name, page.NewPart("cost", costs.Of(c.ID), clusterCost))
	v.Crumbs = crumbs(c)
	return v, err
}

func costView(address, command string, part page.Part) page.View {
	return page.View{
		Title: "Cost", Section: "/clusters", Address: address,
		Body:  func([]fleet.LogLine) templ.Component { return part.Component },
		Parts: []page.Part{part}, ReloadOn: reloadOn("bills"), RefreshInterval: time.Minute,
		Commands: []page.Command{{Label: "Show the cost", CLI: command, API: "GET /api/v1" + address}},
	}
}

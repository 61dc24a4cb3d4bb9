package clusters

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const maxHistoryEntries = 100

// LoadHistoryPage loads the tab that lists a cluster's operations, changes and faults.
func (s *Site) LoadHistoryPage(r *http.Request) (page.View, error) {
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	entries, err := s.LoadHistory(r.Context(), records.HistoryFilter{ClusterID: f.Cluster.ID, WithFaults: true, Limit: maxHistoryEntries})
	if err != nil {
		return page.View{}, err
	}
	address := "/clusters/" + f.Cluster.ID + "/history"
	strip, openDay, err := s.LoadStripPart(r, records.StripSubject{
		ClusterID: f.Cluster.ID, Since: f.Cluster.BootstrappedAt, URL: address, HistoryURL: address + "#cluster-history",
	})
	if err != nil {
		return page.View{}, err
	}

	card := historyCard(f.Cluster.ID, entries)
	v := f.view("/history", templ.Join(strip.Component, card),
		strip, page.Part{ID: "cluster-history", Key: page.HashKey(entries), Component: card})
	v.Address, v.ReloadOn = address+openDay, reloadOn("events", "hours")
	name := f.Cluster.Name
	v.Commands = []page.Command{{Label: "List its past problems", CLI: "cluster health " + name + " --since 24h", API: "GET /api/v1/clusters/" + name + "/troubles?since=TIME"}}
	return v, nil
}

package home

import (
	"cmp"
	"slices"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// fleetMap says where the servers are: a row for each location.
type fleetMap struct {
	Rows []mapRow
	Most int // servers of the location with the most of them
}

// mapRow is what is at one place.
type mapRow struct {
	Name, Href string
	Clusters   []mapPart // those that have servers there, and the free ones
	States     page.Shares
}

// mapPart are the servers of one cluster at one place.
type mapPart struct {
	Name, Href   string
	Number, Free int // Free are those in no cluster
}

// worth are the states that are worth a word beside the bar.
func (r mapRow) worth() page.Shares {
	return slices.DeleteFunc(slices.Clone(r.States), func(s page.Share) bool { return s.Tone == page.Ok || s.Tone == "" })
}

// mapPlaces is how many data centres have a row each; of more, those of one site have it together.
const mapPlaces = 8

// fleetMapOf counts the servers. Those that are missing are nowhere.
func fleetMapOf(briefs []store.ServerBrief, existing []fleet.Cluster, standing manage.FleetStatus) fleetMap {
	places := map[string]bool{}
	for _, v := range briefs {
		places[v.Location] = places[v.Location] || !v.Missing
	}
	bySite := len(places) > mapPlaces
	var m fleetMap
	at := map[string]int{}
	for _, v := range briefs {
		if v.Missing {
			continue
		}
		where := records.ServerFilter{Location: v.Location}
		name := v.Location
		if bySite && name != "" {
			name = records.SiteOf(name)
			where = records.ServerFilter{Search: name}
		}
		i, known := at[name]
		if !known {
			i, at[name] = len(m.Rows), len(m.Rows)
			m.Rows = append(m.Rows, mapRow{Name: name, Href: where.URL()})
		}
		m.Rows[i].add(v, standing.ServerCondition(v.Server()), where, existing)
	}

	for i := range m.Rows {
		r := &m.Rows[i]
		r.States = r.States.Sorted()
		m.Most = max(m.Most, r.States.Total())
		slices.SortFunc(r.Clusters, func(a, b mapPart) int {
			return cmp.Or(cmp.Compare(a.Free, b.Free), cmp.Compare(b.Number, a.Number), fleet.CompareNames(a.Name, b.Name))
		})
	}

	slices.SortFunc(m.Rows, func(a, b mapRow) int {
		return cmp.Or(cmp.Compare(min(len(b.Name), 1), min(len(a.Name), 1)), fleet.CompareNames(a.Name, b.Name))
	})
	return m
}

// add counts a server in its row.
func (r *mapRow) add(v store.ServerBrief, is condition.Condition, where records.ServerFilter, existing []fleet.Cluster) {
	name := "free"
	where.Cluster = records.Unassigned
	if i := slices.IndexFunc(existing, func(c fleet.Cluster) bool { return c.ID == v.ClusterID }); i >= 0 {
		name, where.Cluster = existing[i].Name, v.ClusterID
	}
	i := slices.IndexFunc(r.Clusters, func(p mapPart) bool { return p.Name == name })
	if i < 0 {
		i, r.Clusters = len(r.Clusters), append(r.Clusters, mapPart{Name: name, Href: where.URL()})
	}
	r.Clusters[i].Number++
	if v.ClusterID == "" {
		r.Clusters[i].Free++
	}
	where.Cluster, where.State = "", string(is.Code)
	r.States.Add(page.Share{Tone: is.Level, Label: records.StateFilterLabel(string(is.Code)), Href: where.URL()})
}

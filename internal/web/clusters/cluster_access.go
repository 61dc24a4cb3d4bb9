package clusters

import (
	"net/http"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// accessData is the page of how to get at a cluster.
type accessData struct {
	Row          records.ClusterRow
	Bootstrapped bool
	Planes       []string // addresses of control planes: the endpoints of a talosconfig
	Granted      []fleet.Grant
	Handed       []fleet.Event // before grants were written down
}

// ClusterAccess is the page of how to get at a cluster.
func (s *Site) ClusterAccess(r *http.Request) (page.View, error) {
	b, err := s.clusterBase(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := accessData{Row: b.Row, Bootstrapped: !b.Cluster.BootstrappedAt.IsZero()}
	for _, v := range b.Nodes {
		if v.Assignment.Role == fleet.ControlPlane && v.Address() != "" {
			d.Planes = append(d.Planes, v.Address())
		}
	}

	all, err := s.Store.Events(r.Context(), store.EventFilter{Subject: "cluster", TargetID: b.Cluster.ID, Verb: "cluster.", Limit: 200})
	if err != nil {
		return page.View{}, err
	}
	if d.Granted, err = s.Store.Grants(r.Context(), b.Cluster.ID); err != nil {
		return page.View{}, err
	}
	for _, e := range all {
		if n := len(d.Granted); n > 0 && !e.At.Before(d.Granted[n-1].At) {
			continue
		}
		if (e.Verb == "cluster.talosconfig" || e.Verb == "cluster.kubeconfig") && len(d.Handed) < page.HistoryLength {
			d.Handed = append(d.Handed, e)
		}
	}

	v := clusterView(b, "/access")
	v.ReloadOn = page.MatchTables("clusters", "servers", "events")
	v.Body = func([]fleet.LogLine) templ.Component { return accessTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-access", Key: page.HashKey([]any{d.Bootstrapped, d.Planes}), Component: accessCards(d)},
		{ID: "cluster-handed", Key: page.HashKey([]any{d.Granted, d.Handed}), Component: handedCard(d)},
	}
	at := "/api/v1/clusters/" + b.Row.Name
	v.Commands = []page.Command{
		{Label: "Create an admin talosconfig", CLI: "cluster talosconfig " + b.Row.Name + " -f talosconfig", API: "GET " + at + "/talosconfig"},
		{Label: "Make a talosconfig that may only read, for a month", CLI: "cluster talosconfig " + b.Row.Name + " --role os:reader --lasts 30d -f talosconfig", API: "POST " + at + `/access {"opens": "talos", "as": ["os:reader"], "lasts": "30d"}`},
		{Label: "List who has access", CLI: "cluster access list " + b.Row.Name, API: "GET " + at + "/access"},
		{Label: "Fetch an admin kubeconfig", CLI: "cluster kubeconfig " + b.Row.Name + " -f kubeconfig", API: "GET " + at + "/kubeconfig"},
	}

	return v, nil
}

// roles are what a talosconfig can be for.
func roles() (all []page.Option) {
	for _, r := range manage.TalosRoles() {
		all = append(all, page.Option{Value: r, Name: r})
	}
	return all
}

// endOf says when access ends, and whether that is near.
func endOf(g fleet.Grant) string {
	day, left := g.ExpiresAt.UTC().Format(time.DateOnly), time.Until(g.ExpiresAt)
	switch {
	case left < 0:
		return "ended on " + day
	case left < fleet.GrantRenewalWindow:
		return "ends on " + day + ", in " + fleet.FormatDuration(left.Truncate(time.Hour)+time.Hour)
	}
	return "until " + day
}

// firstPlane is an address to put into examples.
func (d accessData) firstPlane() string {
	if len(d.Planes) == 0 {
		return "ADDRESS"
	}
	return d.Planes[0]
}

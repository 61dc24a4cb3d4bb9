package clusters

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// rolloutsData is the page of how roll-outs go through the nodes of a cluster.
type rolloutsData struct {
	Row   records.ClusterRow
	Gates []gateRow
	Asked bool // the gates were asked now

	Policy   fleet.Policy
	Next     operation.PolicyStatus
	Clusters []page.Option // that may go first
}

// gateRow is a gate, and what it says if it was asked.
type gateRow struct {
	Name, Says  string
	For, Within string
	Seen        *rollout.GateResult
}

// plainGates are those that need no more than their name.
func plainGates(d rolloutsData) (names []fleet.GateCheck) {
	return slices.DeleteFunc([]fleet.GateCheck{fleet.GateNodes, fleet.GatePods, fleet.GateEtcd}, func(c fleet.GateCheck) bool {
		return slices.ContainsFunc(d.Gates, func(g gateRow) bool { return g.Name == string(c) })
	})
}

// ClusterRollouts is the page of how roll-outs go through the nodes of a cluster.
func (s *Site) ClusterRollouts(r *http.Request) (page.View, error) {
	ctx := r.Context()
	b, err := s.clusterBase(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := rolloutsData{Row: b.Row, Asked: r.URL.Query().Has("ask")}
	gates, err := s.Store.Gates(ctx, b.Cluster.ID)
	if err != nil {
		return page.View{}, err
	}
	for _, g := range gates {
		d.Gates = append(d.Gates, gateRow{Name: g.Name, Says: g.Description(), For: fleet.FormatDuration(g.StableFor), Within: fleet.FormatDuration(g.Timeout)})
	}
	if err := s.policyOf(ctx, b.Cluster, &d); err != nil {
		return page.View{}, err
	}
	if d.Asked {
		seen, err := s.Rollouts.TestGates(ctx, b.Cluster.ID)
		if err != nil {
			return page.View{}, err
		}
		for i := range seen {
			if j := slices.IndexFunc(d.Gates, func(g gateRow) bool { return g.Name == seen[i].Gate.Name }); j >= 0 {
				d.Gates[j].Seen = &seen[i]
			}
		}
	}

	v := clusterView(b, "/rollouts")
	if d.Asked {
		v.Address, v.ReloadOn = v.Address+"?ask=now", nil
	} else {
		v.ReloadOn = page.MatchTables("clusters", "servers", "gates", "policies", "operations")
	}
	v.Body = func([]fleet.LogLine) templ.Component { return rolloutsTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-policy", Key: page.HashKey([]any{d.Policy, d.Next}), Component: policyCard(d)},
		{ID: "cluster-gates", Key: page.HashKey(d.Gates), Component: gatesCard(d)},
	}
	at := "/api/v1/clusters/" + b.Row.Name + "/gates"
	v.Commands = []page.Command{
		{Label: "Show how it stays current", CLI: "cluster policy " + b.Row.Name, API: "GET /api/v1/clusters/" + b.Row.Name + "/policy"},
		{Label: "List the gates", CLI: "gate list " + b.Row.Name, API: "GET " + at},
		{Label: "Ask what they say now", CLI: "gate test " + b.Row.Name, API: "POST " + at + "/test"},
		{Label: "Wait until all nodes are Ready", CLI: "gate set " + b.Row.Name + " nodes", API: "PUT " + at + "/nodes {}"},
	}
	return v, nil
}

// SetGate gives a cluster a gate.
func (s *Site) SetGate(w http.ResponseWriter, r *http.Request) error {
	typed := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	g := fleet.Gate{
		Name: typed("name"), Check: fleet.GateCheck(typed("check")), Kind: typed("kind"), Namespace: typed("namespace"), Object: typed("object"),
		Selector: typed("selector"), Expression: typed("expression"), URL: typed("url"),
	}
	var err error
	if status := typed("status"); status != "" {
		if g.Status, err = strconv.Atoi(status); err != nil {
			return s.RejectForm(w, r, s.ClusterRollouts, fleet.Errorf(fleet.Invalid, "%q is no HTTP status", status).WithHint("write 200, for example"))
		}
	}
	if lasts := typed("for"); lasts != "" {
		if g.StableFor, err = time.ParseDuration(lasts); err != nil {
			return s.RejectForm(w, r, s.ClusterRollouts, fleet.Errorf(fleet.Invalid, "%q is no duration", lasts).WithHint("write it as 30s or 2m"))
		}
	}
	if g, err = s.Manager.SetGate(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), g); err != nil {
		return s.RejectForm(w, r, s.ClusterRollouts, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+g.ClusterID+"/rollouts", "Roll-outs wait until "+g.Description())
}

// RemoveGate has roll-outs go on without a gate.
func (s *Site) RemoveGate(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	if err := s.Manager.RemoveGate(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), name); err != nil {
		return s.RejectForm(w, r, s.ClusterRollouts, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+r.PathValue("ref")+"/rollouts", "Roll-outs do not wait for "+name+" any more")
}

package actions

import (
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	tickField   = "take"  // the key of a ticked row
	ticksMarker = "ticks" // tells a form without any tick from an address without the field
)

// nodeSelection is the nodes of a roll-out in their order, as rows that can be ticked.
type nodeSelection struct {
	groups   []nodeGroup
	tickable bool // false if a selector chooses the nodes
}

// nodeGroup is the nodes of one row.
type nodeGroup struct {
	key     string
	first   *fleet.Server // its role and location stand for all
	count   int
	servers []fleet.Server // nil if they were only counted
	ticked  bool
	grouped bool
}

// selectNodes returns the rows of a cluster's nodes. A selector with Kubernetes labels matches all of them here; the dry run then
// tells. A large cluster's nodes are only counted, unless a choice or the dry run concerns single nodes.
func (s *Site) selectNodes(r *http.Request, c fleet.Cluster, selector string) (sel nodeSelection, err error) {
	ctx, form := r.Context(), formValues(r)
	if sel.tickable = selector == ""; sel.tickable && !form.Has(ticksMarker) && !page.IsStream(r) && !page.WantsFreshQuery(r) {
		counts, err := s.Store.NodesByLocation(ctx, c.ID)
		for _, g := range counts {
			sel.add(nodeGroup{key: rowKey(&g.Sample, true), first: &g.Sample, count: g.Count, ticked: true, grouped: true})
		}
		if err != nil || sel.tickedCount() > page.MaxNodeRows {
			return sel, err
		}
		sel.groups = nil
	}

	servers, err := s.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	if parsed, err := fleet.ParseNodeSelector(selector); err == nil && selector != "" && !parsed.UsesLabels() {
		parsed, _ = parsed.Resolve(&c, servers) // the dry run reports a wrong name
		servers = slices.DeleteFunc(servers, func(v fleet.Server) bool { return !parsed.Matches(&v, nil) })
	}
	servers = rollout.LeaderLast(c, rollout.InOrder(servers))
	grouped := len(servers) > page.MaxNodeRows
	for i := range servers {
		key := rowKey(&servers[i], grouped)
		ticked := !sel.tickable || !form.Has(ticksMarker) || slices.Contains(form[tickField], key)
		sel.add(nodeGroup{key: key, first: &servers[i], count: 1, servers: []fleet.Server{servers[i]}, ticked: ticked, grouped: grouped})
	}
	return sel, err
}

// add adds g as a new row, or to the row that has its key.
func (sel *nodeSelection) add(g nodeGroup) {
	i := slices.IndexFunc(sel.groups, func(other nodeGroup) bool { return other.key == g.key })
	if i < 0 {
		sel.groups = append(sel.groups, g)
		return
	}
	sel.groups[i].count += g.count
	sel.groups[i].servers = append(sel.groups[i].servers, g.servers...)
}

func rowKey(v *fleet.Server, grouped bool) string {
	switch {
	case !grouped:
		return v.ID
	case v.Assignment.Role == fleet.ControlPlane:
		return "control-planes"
	}
	return "workers-" + records.SiteOf(v.Location)
}

// describeNodeName returns a sentence with the node's name if it differs from the server's, or else "".
func describeNodeName(v *fleet.Server) string {
	if v.Hostname() == v.Name {
		return ""
	}
	return "Runs as node " + v.Hostname() + "."
}

func (sel nodeSelection) isPartial() bool {
	return slices.ContainsFunc(sel.groups, func(g nodeGroup) bool { return !g.ticked })
}

func (sel nodeSelection) tickedCount() (n int) {
	for _, g := range sel.groups {
		if g.ticked {
			n += g.count
		}
	}
	return n
}

func (sel nodeSelection) tickedRefs() (names []string) {
	for _, g := range sel.groups {
		for i := 0; g.ticked && i < len(g.servers); i++ {
			names = append(names, g.servers[i].Ref())
		}
	}
	return names
}

// query returns the parameters that reproduce the ticks.
func (sel nodeSelection) query() url.Values {
	query := url.Values{}
	if !sel.isPartial() {
		return query
	}
	query.Set(ticksMarker, "true")
	for _, g := range sel.groups {
		if g.ticked {
			query.Add(tickField, g.key)
		}
	}
	return query
}

// rolloutForecast predicts what a roll-out does to each node, from the records and, once it is known, from the dry run.
type rolloutForecast struct {
	perNode  time.Duration
	parallel int    // workers at the same time
	leader   string // the hostname of etcd's leader; "" if unknown
	plan     operation.NodePlan
	steps    map[string]operation.NodeStep // plan.Steps by server
}

// rows returns a row for each group, with its times, and the number of nodes that change.
func (f rolloutForecast) rows(sel nodeSelection) (rows []planRow, changing int) {
	f.steps = map[string]operation.NodeStep{}
	for _, step := range f.plan.Steps {
		f.steps[step.ServerID] = step
	}

	var end time.Duration
	var batch []*fleet.Server // the nodes that start together
	for _, g := range sel.groups {
		row, due := f.describe(g)
		row.Key, row.Tickable, row.Ticked = g.key, sel.tickable, g.ticked
		changing += due

		switch first, limit := g.first, f.limitFor(g.first); {
		case due == 0 || !f.goesDown(g):
		case !g.grouped && len(batch) > 0 && len(batch) < limit && batch[0].Location == first.Location:
			row.Offset, row.Took, batch = end-f.perNode, f.perNode, append(batch, first)
		default:
			row.Offset, row.Took, batch = end, time.Duration((due+limit-1)/limit)*f.perNode, []*fleet.Server{first}
			end += row.Took
		}
		rows = append(rows, row)
	}
	return rows, changing
}

func (f rolloutForecast) limitFor(v *fleet.Server) int {
	if v.Assignment.Role == fleet.ControlPlane {
		return 1
	}
	return f.parallel
}

// goesDown reports whether a node of g is down for a while. Other changes take only seconds.
func (f rolloutForecast) goesDown(g nodeGroup) bool {
	return !f.plan.Known || slices.ContainsFunc(g.servers, func(v fleet.Server) bool { return f.steps[v.ID].GoesDown })
}

// skipReason returns why a ticked node does not change, or "".
func (f rolloutForecast) skipReason(v *fleet.Server) string {
	_, planned := f.steps[v.ID]
	switch {
	case planned:
		return ""
	case v.Power == fleet.PowerOff:
		return "it is powered off"
	case slices.Contains(f.plan.Unreachable, v.Name):
		return "it is unreachable"
	case f.plan.Known:
		return "there is nothing to do"
	}
	return ""
}

// describe returns the texts of a group's row, and how many of its nodes change.
func (f rolloutForecast) describe(g nodeGroup) (row planRow, due int) {
	if g.grouped {
		return f.describeGroup(g)
	}
	v := g.first
	role := page.RoleTitle(v.Assignment.Role) + "."
	if v.Hostname() == f.leader {
		role = "Control plane. It is the etcd leader, so it goes last."
	}
	row = planRow{Name: v.Name, Detail: role + operation.JoinSentences([]string{describeNodeName(v), f.steps[v.ID].Summary, f.steps[v.ID].Pods}), Skipped: f.skipReason(v)}
	if !g.ticked {
		row.Skipped = "not selected"
	}
	if row.Skipped != "" {
		return row, 0
	}
	return row, 1
}

func (f rolloutForecast) describeGroup(g nodeGroup) (row planRow, due int) {
	row = planRow{Name: fleet.FormatCount(g.count, "control plane"), Detail: "One at a time. The etcd leader goes last."}
	if g.first.Assignment.Role != fleet.ControlPlane {
		site := "an unknown location"
		if g.first.Location != "" {
			site = records.SiteOf(g.first.Location)
		}
		row.Name = fleet.FormatCount(g.count, "worker") + " in " + site
		row.Detail = fleet.FormatCount(f.parallel, "worker") + " at a time."
	}
	if !g.ticked {
		row.Skipped = "not selected"
		return row, 0
	}

	const maxChanges, maxPodPreviews = 10, 3
	var skipped []string
	var changes, pods nodeTexts
	for i := range g.servers {
		step := f.steps[g.servers[i].ID]
		changes.add(step.Name, step.Summary)
		pods.add(step.Name, step.Pods)
		if reason := f.skipReason(&g.servers[i]); reason != "" {
			skipped = append(skipped, g.servers[i].Name+" ("+reason+")")
		}
	}
	row.Lines = append(changes.lines(maxChanges, "changes"), pods.lines(maxPodPreviews, "pods")...)
	row.Abridged = len(changes.texts) > maxChanges
	if len(skipped) > 0 {
		row.Detail += " Skipped: " + fleet.JoinTruncated(skipped, maxNames) + "."
	}
	return row, g.count - len(skipped)
}

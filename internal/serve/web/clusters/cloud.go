package clusters

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// cloudData is what a cluster has in the Cloud beside its nodes.
type cloudData struct {
	ClusterID  string
	Unfinished []string // the names of the orders that are not nodes yet
	Groups     []groupRow
	PoolCosts  map[string]client.CostSum

	ControlPlanes string // as the spec has them; "" without one
	Actions       []page.Action

	Balancer, Network         fleet.CloudLink
	BalancerName, NetworkName string
	Targets                   page.Status
}

type groupRow struct {
	client.WorkerGroup
	Advice fleet.Advice // what helps if the group is held
}

func (s *Site) loadCloudData(ctx context.Context, f frame, cost client.ClusterCost) (cloudData, error) {
	c := f.Cluster
	d := cloudData{
		ClusterID: c.ID, Balancer: c.Cloud.Balancer, BalancerName: c.LoadBalancer, Targets: balancerStatus(c), Network: c.Cloud.Network, NetworkName: c.CloudNetwork,
		PoolCosts: cost.Pools, Actions: f.header.Actions,
	}
	for _, order := range f.orders {
		if order.State.IsUnfinished() && order.GroupID == "" {
			d.Unfinished = append(d.Unfinished, order.Name)
		}
	}
	spec, err := s.Store.ClusterSpec(ctx, c.ID)
	if err != nil {
		return d, err
	}
	if spec.Exists() {
		d.ControlPlanes = clusterspec.Describe(spec.ControlPlanes)
	}
	d.Groups, err = s.pools.GetKeyed(ctx, s.Store, c.ID, time.Minute, func(ctx context.Context) ([]groupRow, error) {
		return s.loadGroupRows(ctx, c)
	})
	return d, err
}

func (d cloudData) poolsByServer() page.Names {
	pools := page.Names{}
	for _, g := range d.Groups {
		for _, m := range g.Members {
			pools[m.ServerID] = g.Name
		}
	}
	return pools
}

func (s *Site) loadGroupRows(ctx context.Context, c fleet.Cluster) (rows []groupRow, err error) {
	stored, err := s.Store.WorkerGroups(ctx, c.ID)
	if err != nil || len(stored) == 0 {
		return nil, err
	}
	advice := map[string]fleet.Advice{}
	for _, g := range stored {
		advice[g.Name] = g.Hold.Hint
	}
	groups, err := s.Pools.List(ctx, c.ID)
	for _, g := range groups {
		rows = append(rows, groupRow{g, advice[g.Name]})
	}
	return rows, err
}

func balancerStatus(c fleet.Cluster) page.Status {
	status, state := page.Status{Tone: page.Ok, Label: c.BalancerSummary()}, c.BalancerStatus()
	switch {
	case state.Health.Failing():
		status.Tone = page.Broken
	case !state.Health.Known():
		status.Tone = ""
	case len(state.Targets) == 0 || slices.ContainsFunc(state.Targets, func(t fleet.BalancerTarget) bool { return t.Health != fleet.TargetHealthy }):
		status.Tone = page.Attention
	}
	return status
}

func (g groupRow) status() page.Status {
	status := page.Status{Tone: page.Attention, Label: g.Summary}
	switch {
	case g.NeedsPerson:
		status.Tone = page.Broken
	case g.Operation != "" || g.Busy && len(g.Replacing) > 0:
		status.Tone = page.Working
	case g.Ready == g.Count && len(g.Members) == g.Count:
		status.Tone = page.Ok
	}
	return status
}

// hint returns the advice with the labels of its buttons in place of their commands.
func (g groupRow) hint() []page.HintPiece {
	return page.SplitHint(fleet.Operation{Hint: g.Advice.Text, Cause: fleet.Cause{Remedies: g.Advice.Remedies}})
}

// memberNotes returns what the node table does not say about the members.
func (g groupRow) memberNotes() (notes []string) {
	for _, m := range g.Members {
		if m.State != client.MemberReady && m.State != client.MemberNotReady {
			notes = append(notes, m.Name+" ("+m.State+")")
		} else if m.Foreign {
			notes = append(notes, m.Name+" (created manually, never deleted)")
		}
	}
	return notes
}

func describeReplacement(g client.WorkerGroup) string {
	if g.ReplaceAfter == "never" {
		return "Auto-repair is disabled."
	}
	return "Auto-repair replaces a failed node after " + g.ReplaceAfter + "."
}

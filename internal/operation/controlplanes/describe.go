package controlplanes

import (
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
)

// Describe returns the plan for users.
func (p *Plan) Describe() client.ResourcePlan {
	out := client.ResourcePlan{
		Summary:  "The control planes of " + p.cluster.Name + " are set to " + clusterspec.Describe(p.Spec.ControlPlanes) + ".",
		Rows:     p.rows(),
		Warnings: slices.Clone(p.warnings),
		Consent:  client.Consent{Monthly: resourceplan.Price(p.Monthly())},
	}
	for _, m := range p.Leaving() {
		if m.State != clusterspec.Deleted {
			out.Consent.Delete = append(out.Consent.Delete, m.Name)
		}
		if m.State == clusterspec.Off && !m.IsOwned {
			out.Warnings = append(out.Warnings, "The manager did not create "+m.Name+", so it is still billed. Keep it powered off.")
		}
	}
	for i, impact := range p.impacts {
		for _, text := range impact.Warnings() {
			out.Workloads = append(out.Workloads, p.Leaving()[i].Name+": "+text)
		}
		out.Consent.Claims = append(out.Consent.Claims, impact.Claims()...)
		out.Consent.Workloads = append(out.Consent.Workloads, impact.StoppedWorkloads()...)
	}
	for _, list := range []*[]string{&out.Consent.Claims, &out.Consent.Workloads} {
		*list = slices.Compact(slices.Sorted(slices.Values(*list)))
	}

	if len(p.Replace) > 0 {
		out.Notes = append(out.Notes, "They are replaced one at a time. Each is deleted, with its disk, once its successor has joined.")
	}
	if p.purchases() > 0 {
		cost := "At current prices, the control planes cost up to " + p.Monthly().String() + " per month"
		if p.Successors() > 0 {
			cost += ", including one extra server during the roll"
		}
		if p.balancer.Name != "" {
			cost += ", with the load balancer"
		}
		out.Notes = append(out.Notes, cost+".")
	}
	spec := p.Spec.ControlPlanes
	if others := lists.Filter(p.Staying, func(m clusterspec.Member) bool { return m.Type != "" && m.Type != spec.Type }); len(others) > 0 {
		out.Notes = append(out.Notes, "These keep another type: "+fleet.JoinAnd(namesOf(others))+". To replace them: "+
			clusterspec.Command(p.cluster.Name, "--type", spec.Type).Command)
	}
	p.describeEndpoint(&out)
	return out
}

func namesOf(members []clusterspec.Member) []string {
	return lists.Map(members, func(m clusterspec.Member) string { return m.Name })
}

func (p *Plan) rows() (rows []client.ResourceChange) {
	serverType, number := p.Spec.ControlPlanes.Type, p.highest
	for _, o := range p.unfilled {
		rows = append(rows, resourceplan.Cancel(cloud.DescribeOrder(o, p.cluster.Name)))
	}
	for _, m := range p.Remove {
		rows = append(rows, rowOf(m))
	}
	for _, locations := range p.Add {
		number++
		rows = append(rows, client.ResourceChange{
			Kind: resourceplan.ControlPlane, Name: fmt.Sprintf("%s-%d", fleet.ControlPlanePrefix(p.cluster.Name), number),
			Action: client.ActionCreate, After: resourceplan.Describe(serverType, locations[0]), Monthly: resourceplan.Price(p.each),
		})
	}
	if p.balancer.Name != "" {
		rows = append(rows, cloud.ResourceRow(p.balancer))
	}
	for _, r := range p.Replace {
		row := rowOf(r.Old)
		if r.Locations != nil {
			row.Action, row.Monthly = client.ActionReplace, resourceplan.Price(p.each)
			row.After = resourceplan.Describe(serverType, r.Locations[0])
		}
		rows = append(rows, row)
	}
	return rows
}

func rowOf(m clusterspec.Member) client.ResourceChange {
	row := client.ResourceChange{
		Kind: resourceplan.ControlPlane, Name: m.Name, Action: client.ActionDelete, Before: resourceplan.Describe(m.Type, m.Location),
	}
	switch {
	case m.State == clusterspec.Deleted:
		row.Action = client.ActionRemove
	case !m.IsOwned:
		row.Action = client.ActionDetach
	default:
		row.Monthly = resourceplan.Price(m.Monthly)
	}
	return row
}

func (p *Plan) describeEndpoint(out *client.ResourcePlan) {
	c, leaving := p.cluster, p.Leaving()
	switch i := slices.IndexFunc(leaving, isEndpoint); {
	case p.balancer.Name != "":
		out.Notes = append(out.Notes, "The endpoint moves to the load balancer. "+cloud.EndpointMoveNote, fleet.BalancerNote)
	case i >= 0:
		out.Warnings = append(out.Warnings, fmt.Sprintf("The endpoint %s is the address of %s. It moves to another control plane, "+
			"so existing kubeconfigs stop working. To get a stable endpoint, add an API load balancer.", c.Endpoint, leaving[i].Name))
	case slices.ContainsFunc(p.Staying, isEndpoint) && len(p.Add) > 0:
		out.Warnings = append(out.Warnings, "The endpoint stays the address of one control plane, so kubectl cannot connect "+
			"while that server is down. To avoid that, add an API load balancer.")
	case len(leaving) > 0 && c.Endpoint != c.Cloud.Balancer.Endpoint && !slices.ContainsFunc(p.Staying, isEndpoint):
		out.Warnings = append(out.Warnings, "New control planes have new addresses. If "+c.Endpoint+
			" points at the old ones, update it as each joins.")
	}
}

// terms returns what the plan buys and deletes. The operation does nothing that its confirmed preview lacks.
func (p *Plan) terms() (all []string) {
	for i := range p.purchases() {
		all = append(all, fmt.Sprintf("purchase %d: %s for %s", i+1, p.Spec.ControlPlanes.Type, p.each))
	}
	if p.balancer.Name != "" {
		all = append(all, fmt.Sprintf("purchase: load balancer for %s", p.balancer.Agreed))
	}
	for _, m := range p.Leaving() {
		all = append(all, "server "+m.Name)
	}
	return all
}

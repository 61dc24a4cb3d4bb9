package nodepool

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
)

// Describe returns the plan for users, with the request that confirms it.
func (p *Plan) Describe() client.WorkerGroupPlan {
	resources := p.resources()
	out := client.WorkerGroupPlan{
		Cluster: p.cluster.Name, Name: p.group.Name, Change: p.request, Currency: p.monthly.Currency,
		Plan: &resources, Does: resourceplan.Sentences(resources),
	}
	if p.request.End {
		return out
	}

	out.Order, out.Change.GroupConsent = p.toOrder(), p.consent()
	if p.group.Count != p.old.Count && len(p.staying) <= p.group.Count {
		out.Change.Count = new(p.group.Count)
	}
	out.Change.Add = slices.Concat(p.request.Add, p.resume.proposed)
	out.HoldData, _ = p.dataAtRisk()
	out.Change.Replace = memberNames(p.rolled)
	return out
}

func (p *Plan) resources() client.ResourcePlan {
	if p.request.End {
		return p.resourcesOfEnd()
	}
	settings, consent := p.describeSettings(), p.consent()
	out := client.ResourcePlan{
		Summary: settings[0],
		Notes:   slices.Concat(settings[1:], p.describeNodeSettings(), p.describePause(), p.describeRoll(), p.describeCost()),
		Consent: client.Consent{
			Monthly: resourceplan.Price(p.monthly), Delete: slices.Concat(consent.Remove, memberNames(p.rolled)),
			Claims: consent.Claims, Workloads: consent.Workloads,
		},
	}
	if p.needsApproval {
		out.Consent.Approval = "This requires a second user's approval. Repeat the change once it is approved."
	}
	p.addJoining(&out)
	p.addLeaving(&out)

	for _, w := range p.configs.Warnings {
		out.Warnings = append(out.Warnings, w.Reason)
	}
	if p.largerType != "" {
		out.Warnings = append(out.Warnings, p.group.Type+" is smaller than "+p.largerType+". Pods that no longer fit "+
			"stay Pending, and the roll does not stop for them. Check their requests first.")
	}
	if p.snapshotErr != nil {
		out.Warnings = append(out.Warnings,
			"Could not check Kubernetes for volumes and pods. Each removal waits for it, and asks before it loses any.")
	}
	return out
}

func (p *Plan) resourcesOfEnd() (out client.ResourcePlan) {
	out.Summary = fmt.Sprintf("The %s is deleted. Its servers remain as standalone workers and are still billed.", p.title())
	if len(p.old.Removals) > 0 {
		out.Notes = []string{"Pending removals are cancelled, unless they have started."}
	} else if len(p.staying) == 0 {
		out.Summary = fmt.Sprintf("The %s is deleted. It has no servers.", p.title())
	}
	if len(p.staying) > 0 && len(p.old.Labels)+len(p.old.Taints) > 0 {
		out.Warnings = []string{"The nodes lose the pool's labels and taints. To keep them, create a rule first."}
	}
	return out
}

func (p *Plan) addJoining(out *client.ResourcePlan) {
	for i := range p.toOrder() {
		out.Rows = append(out.Rows, client.ResourceChange{
			Kind: resourceplan.Worker, Name: fmt.Sprintf("%s-%s-%d", p.cluster.Name, p.group.Name, p.highestNumber+i+1),
			Action: client.ActionCreate, After: p.describeOffer(), Monthly: resourceplan.Price(p.group.Agreed),
		})
	}
	for _, m := range p.added {
		out.Rows = append(out.Rows, m.row(client.ActionAdopt))
		switch {
		case p.readopts(m):
			out.Notes = append(out.Notes,
				m.Name+" is re-adopted: this manager now owns it, and may delete it to scale down or repair the pool.")
		case m.Order.ID == "":
			out.Notes = append(out.Notes, "The manager did not create "+m.Name+", and never deletes it.")
		}
	}
}

func (p *Plan) addLeaving(out *client.ResourcePlan) {
	for _, m := range slices.Concat(p.removed, p.rolled) {
		row := m.row(client.ActionDelete)
		switch {
		case m.Order.ID == "":
			row.Action = client.ActionWipe
			out.Notes = append(out.Notes, "The manager did not create "+m.Name+", so it remains at Hetzner and is still billed.")
		case p.group.Roll.Includes(m.ID):
			row.Action, row.After, row.Monthly = client.ActionReplace, p.describeOffer(), resourceplan.Price(p.group.Agreed)
		case m.Order.State == fleet.OrderWanted:
			row = m.row(client.ActionCancel)
		}
		out.Rows, out.Workloads = append(out.Rows, row), append(out.Workloads, p.impacts[m.ID].Warnings()...)
	}
	for _, m := range p.refused {
		out.Rows = append(out.Rows, m.row(client.ActionCancel))
	}
	for _, m := range p.resume.gone {
		out.Rows = append(out.Rows, m.row(client.ActionRemove))
	}
	if len(p.rolled)+len(resourceplan.Rows(*out, client.ActionDelete)) > 0 {
		out.Notes = append(out.Notes, "A deleted server loses all data on its disk.")
	}
}

func (p *Plan) describeOffer() string {
	return resourceplan.Describe(p.group.Type, p.group.Locations...)
}

// describeLoss returns what an approver decides on. An approval counts only for the same text.
func (p *Plan) describeLoss() string {
	var leaving client.ResourcePlan
	p.addLeaving(&leaving)
	return strings.Join(resourceplan.Sentences(leaving), " ")
}

func (m Member) row(action string) client.ResourceChange {
	row := client.ResourceChange{
		Kind: resourceplan.Worker, Name: m.Name, Action: action, Before: resourceplan.Describe(m.serverType(), m.location()),
	}
	if action == client.ActionCancel || action == client.ActionRemove {
		return row
	}
	if m.State != client.MemberReady {
		row.Before += ", " + m.State
	}
	row.Monthly = resourceplan.Price(m.Order.Agreed)
	return row
}

func (p *Plan) describeSettings() []string {
	if p.deletes() {
		return []string{fmt.Sprintf("The %s is deleted once it has no servers.", p.title())}
	}
	g, old := p.group, p.old
	all := []string{fmt.Sprintf("The %s is set to %s.", p.title(), describeSpec(g.GroupSpec))}
	if old.ID != "" && len(p.staying) > 0 && p.changesOffer() && !p.request.Roll {
		all = append(all, "Type and locations apply to new servers only: existing servers are unchanged.")
	}
	switch {
	case old.ID != "" && g.ReplaceAfter == old.ReplaceAfter && !p.resumes():
	case g.ReplaceAfter == 0:
		all = append(all, "Auto-repair is disabled.")
	default:
		all = append(all, resourceplan.AutoRepairNote(g.ReplaceAfter))
	}
	return all
}

func describeSpec(g fleet.GroupSpec) string {
	return resourceplan.DescribeSet(g.Count, g.Type, g.Locations)
}

package nodepool

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxPoolLabels limits the labels of a node pool, and likewise its taints.
const maxPoolLabels = 100

// changedNodeSettings returns a pool's settings after a change. It finds only the configs and schematics in records.
func changedNodeSettings(records *store.Records, n fleet.NodeSettings, r client.WorkerGroupChange) (fleet.NodeSettings, error) {
	refs := fleet.Assignment{ConfigID: n.ConfigID, SchematicID: n.SchematicID}
	err := manage.ResolveAssignmentRefs(records, &refs, client.AssignmentChange{Config: r.Config, Schematic: r.Schematic})
	if err != nil {
		return n, err
	}
	n.ConfigID, n.SchematicID = refs.ConfigID, refs.SchematicID
	if r.Labels != nil {
		n.Labels = *r.Labels
	}
	if r.Taints != nil {
		if n.Taints, err = ParseTaints(*r.Taints); err != nil {
			return n, err
		}
	}
	if len(n.Labels) > maxPoolLabels {
		return n, fleetfile.AtField("labels", fleet.Errorf(fleet.Invalid, "a node pool can have at most %d labels", maxPoolLabels))
	}
	return n, fleetfile.AtField("labels", fleet.CheckLabels(n.Labels))
}

func ParseTaints(texts []string) (taints []fleet.Taint, err error) {
	if len(texts) > maxPoolLabels {
		return nil, fleetfile.AtField("taints", fleet.Errorf(fleet.Invalid, "a node pool can have at most %d taints", maxPoolLabels))
	}
	for _, text := range texts {
		t, err := fleet.ParseTaint(text)
		if err != nil {
			return nil, fleetfile.AtField("taints", err)
		}
		taints = append(taints, t)
	}
	return fleet.UniqueTaints(taints), nil
}

// SetsNodeSettings reports whether a change sets a pool's config, schematic, labels or taints.
func SetsNodeSettings(r client.WorkerGroupChange) bool {
	return r.Config != nil || r.Schematic != nil || r.Labels != nil || r.Taints != nil
}

func (p *Plan) changesRefs() bool {
	return p.group.ConfigID != p.old.ConfigID || p.group.SchematicID != p.old.SchematicID
}

// MemberAssignment returns a member's assignment after the change. A member that is being replaced keeps its own, so
// that a roll can introduce settings that a running node cannot take.
func (p *Plan) MemberAssignment(member Member, a fleet.Assignment) fleet.Assignment {
	if !a.Assigned() || p.group.Roll.Includes(member.ID) {
		return a
	}
	joins := slices.ContainsFunc(p.added, func(m Member) bool { return m.ID == member.ID })
	if p.request.Config != nil || joins && p.group.ConfigID != "" {
		a.ConfigID = p.group.ConfigID
	}
	if p.request.Schematic != nil || joins && p.group.SchematicID != "" {
		a.SchematicID = p.group.SchematicID
	}
	return a
}

// planAssignments runs the checks of Assign for the members that get another config or schematic.
func (ps *Pools) planAssignments(ctx context.Context, p *Plan) (err error) {
	if p.request.Schematic != nil { // it may have no members
		if err := ps.Assignments.CheckBuildable(ctx, p.title(), p.group.SchematicID, p.cluster.NextTalos(), ""); err != nil {
			return err
		}
	}
	for _, member := range p.staying {
		to := p.MemberAssignment(member, member.Server.Assignment)
		if to == member.Server.Assignment {
			continue
		}
		s, err := ps.Store.Server(ctx, member.Server.ID) // with its facts
		if err != nil {
			return err
		}
		if err := ps.Assignments.CheckNotInstalling(ctx, s); err != nil {
			return err
		}
		if err := ps.Assignments.CheckAssignmentBuildable(ctx, s.ID, client.AssignmentChange{Schematic: &to.SchematicID}); err != nil {
			return err
		}
		change := patches.ServerChange{Before: s, After: s}
		change.After.Assignment = to
		p.reassigned = append(p.reassigned, change)
	}
	if len(p.reassigned) == 0 {
		return nil
	}

	p.configs, err = ps.Layers.Plan(ctx, patches.Change{Servers: p.reassigned}, patches.PlanOptions{})
	if refusal := p.configs.Refusal; refusal != nil {
		return fleet.Errorf(fleet.Invalid, "%w", refusal).
			WithHint(`fix the config. If only new servers can take it, use "pool update" with --roll`)
	}
	return err
}

// save writes a pool and the assignments of its members in one transaction.
func (ps *Pools) save(ctx context.Context, actor string, p *Plan) error {
	var base *store.Version
	if p.changesRefs() || len(p.reassigned) > 0 { // a new member may have been assigned since the plan
		base = &p.version
	}
	err := ps.Store.Edit(ctx, "set the "+p.title(), base, func(e *store.Edit) error {
		for _, c := range p.reassigned {
			if _, err := ps.Assignments.WriteAssignment(ctx, e, actor, c.Before, c.After.Assignment); err != nil {
				return err
			}
		}
		return p.Write(ctx, e, actor, ps.Now())
	})
	if err == nil && len(p.reassigned) > 0 {
		ps.Assignments.RecordImageDrift(ctx, store.ServerFilter{ClusterID: p.cluster.ID})
	}
	return err
}

// nodeSettingsText lists the settings that the request sets, or returns "".
func (p *Plan) nodeSettingsText() string {
	var all []string
	g, r := p.group, p.request
	if r.Config != nil {
		all = append(all, "config: "+cmp.Or(p.records.Configs[g.ConfigID].Name, "the cluster's"))
	}
	if r.Schematic != nil {
		all = append(all, "schematic: "+cmp.Or(p.records.Schematics[g.SchematicID].Name, "the cluster's"))
	}
	if r.Labels != nil {
		all = append(all, "labels: "+cmp.Or(fleet.FormatLabels(g.Labels), "none"))
	}
	if r.Taints != nil {
		all = append(all, "taints: "+cmp.Or(strings.Join(g.TaintStrings(), ","), "none"))
	}
	return strings.Join(all, "; ")
}

func (p *Plan) describeNodeSettings() (all []string) {
	if text := p.nodeSettingsText(); text != "" {
		all = append(all, fleet.Capitalize(text)+".")
	}
	g, old := p.group, p.old
	if len(p.staying) > 0 && (!maps.Equal(g.Labels, old.Labels) || !slices.Equal(g.Taints, old.Taints)) {
		all = append(all, "Labels and taints also change on the running nodes, without an apply.")
	}
	evicted, rule := p.added, g.Rule()
	if slices.ContainsFunc(g.Taints, func(t fleet.Taint) bool { return t.Evicts() && !slices.Contains(old.Taints, t) }) {
		evicted = p.staying
	}
	effect := fleet.RuleEffect{Servers: memberNames(evicted), Evicts: slices.ContainsFunc(g.Taints, fleet.Taint.Evicts)}
	if warning := rule.EvictionWarning([]fleet.RuleEffect{effect}); warning != "" {
		all = append(all, fleet.Capitalize(warning)+".")
	}
	return append(all, p.describePendingChanges()...)
}

// describePendingChanges names the commands that bring a saved config and schematic to the running members.
func (p *Plan) describePendingChanges() (all []string) {
	var nodes []string
	for _, c := range p.reassigned {
		if c.Before.IsNode() && c.Before.Assignment.ConfigID != c.After.Assignment.ConfigID {
			nodes = append(nodes, c.Before.Ref())
		}
	}
	if len(nodes) > 0 {
		apply := fleet.Command("cluster apply", p.cluster.Name, "--nodes", strings.Join(nodes, ","))
		all = append(all, "For running nodes, the config is only saved. To apply it: "+apply.Command)
	}
	for _, u := range p.configs.Upgrades {
		all = append(all, u.Text()+". To upgrade: "+u.Command().Command)
	}
	keepsExtensions := func(c patches.ServerChange) bool { return c.After.KeptSchematicNote(p.cluster) != "" }
	if slices.ContainsFunc(p.reassigned, keepsExtensions) {
		all = append(all, "Without a schematic, running nodes keep their extensions until they are replaced.")
	}
	return all
}

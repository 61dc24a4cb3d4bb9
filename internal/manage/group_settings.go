package manage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxPoolLabels limits the labels of a node pool, and likewise its taints.
const maxPoolLabels = 100

// changedNodeSettings returns a pool's settings after a change. It finds only the configs and schematics in records.
func changedNodeSettings(records *store.Records, n fleet.NodeSettings, r client.WorkerGroupChange) (fleet.NodeSettings, error) {
	refs := fleet.Assignment{ConfigID: n.ConfigID, SchematicID: n.SchematicID}
	err := resolveAssignmentRefs(records, &refs, client.AssignmentChange{Config: r.Config, Schematic: r.Schematic})
	if err != nil {
		return n, err
	}
	n.ConfigID, n.SchematicID = refs.ConfigID, refs.SchematicID
	if r.Labels != nil {
		n.Labels = *r.Labels
	}
	if r.Taints != nil {
		if n.Taints, err = parsePoolTaints(*r.Taints); err != nil {
			return n, err
		}
	}
	if len(n.Labels) > maxPoolLabels {
		return n, atField("labels", fleet.Errorf(fleet.Invalid, "a node pool can have at most %d labels", maxPoolLabels))
	}
	return n, atField("labels", fleet.CheckLabels(n.Labels))
}

func parsePoolTaints(texts []string) (taints []fleet.Taint, err error) {
	if len(texts) > maxPoolLabels {
		return nil, atField("taints", fleet.Errorf(fleet.Invalid, "a node pool can have at most %d taints", maxPoolLabels))
	}
	for _, text := range texts {
		t, err := fleet.ParseTaint(text)
		if err != nil {
			return nil, atField("taints", err)
		}
		taints = append(taints, t)
	}
	return fleet.UniqueTaints(taints), nil
}

// SetsNodeSettings reports whether a change sets a pool's config, schematic, labels or taints.
func SetsNodeSettings(r client.WorkerGroupChange) bool {
	return r.Config != nil || r.Schematic != nil || r.Labels != nil || r.Taints != nil
}

func (p *groupPlan) changesRefs() bool {
	return p.group.ConfigID != p.old.ConfigID || p.group.SchematicID != p.old.SchematicID
}

// memberAssignment returns a member's assignment after the change. A member that is being replaced keeps its own, so
// that a roll can introduce settings that a running node cannot take.
func (p *groupPlan) memberAssignment(member GroupMember, a fleet.Assignment) fleet.Assignment {
	if !a.Assigned() || p.group.Roll.Includes(member.ID) {
		return a
	}
	joins := slices.ContainsFunc(p.added, func(m GroupMember) bool { return m.ID == member.ID })
	if p.request.Config != nil || joins && p.group.ConfigID != "" {
		a.ConfigID = p.group.ConfigID
	}
	if p.request.Schematic != nil || joins && p.group.SchematicID != "" {
		a.SchematicID = p.group.SchematicID
	}
	return a
}

// planAssignments runs the checks of Assign for the members that get another config or schematic.
func (m *Manager) planAssignments(ctx context.Context, p *groupPlan) (err error) {
	if p.request.Schematic != nil { // it may have no members
		if err := m.checkBuildable(ctx, p.title(), p.group.SchematicID, p.cluster.NextTalos(), ""); err != nil {
			return err
		}
	}
	for _, member := range p.staying {
		to := p.memberAssignment(member, member.Server.Assignment)
		if to == member.Server.Assignment {
			continue
		}
		s, err := m.Store.Server(ctx, member.Server.ID) // with its facts
		if err != nil {
			return err
		}
		if err := m.checkNotInstalling(ctx, s); err != nil {
			return err
		}
		if err := m.checkAssignmentBuildable(ctx, s.ID, client.AssignmentChange{Schematic: &to.SchematicID}); err != nil {
			return err
		}
		change := patches.ServerChange{Before: s, After: s}
		change.After.Assignment = to
		p.reassigned = append(p.reassigned, change)
	}
	if len(p.reassigned) == 0 {
		return nil
	}

	p.configs, err = m.Plan(ctx, patches.Change{Servers: p.reassigned}, patches.PlanOptions{})
	if refusal := p.configs.Refusal; refusal != nil {
		return fleet.Errorf(fleet.Invalid, "%w", refusal).
			WithHint(`fix the config. If only new servers can take it, use "pool update" with --roll`)
	}
	return err
}

// saveGroup writes a pool and the assignments of its members in one transaction.
func (m *Manager) saveGroup(ctx context.Context, actor string, p *groupPlan) error {
	var base *store.Version
	if p.changesRefs() || len(p.reassigned) > 0 { // a new member may have been assigned since the plan
		base = &p.version
	}
	err := m.Store.Edit(ctx, "set the "+p.title(), base, func(e *store.Edit) error {
		for _, c := range p.reassigned {
			if _, err := m.writeAssignment(ctx, e, actor, c.Before, c.After.Assignment); err != nil {
				return err
			}
		}
		return p.write(ctx, e, actor, m.Now())
	})
	if err == nil && len(p.reassigned) > 0 {
		m.recordImageDrift(ctx, store.ServerFilter{ClusterID: p.cluster.ID})
	}
	return err
}

// PoolSettings returns the settings of an order's node pool. They are zero if it has none.
func (m *Manager) PoolSettings(ctx context.Context, order fleet.Order) (fleet.NodeSettings, error) {
	g, err := m.Store.WorkerGroup(ctx, order.GroupID)
	if fleet.KindOf(err) == fleet.NotFound {
		return fleet.NodeSettings{}, nil
	}
	return g.NodeSettings, err
}

// assignWithPoolSettings adds the config and schematic of an order's pool to its assignment. It reads them again
// afterwards, because a concurrent change of the pool skips a server that is still unassigned.
func (m *Manager) assignWithPoolSettings(order fleet.Order) assignFunc {
	return func(ctx context.Context, actor, ref string, change client.AssignmentChange) (s fleet.Server, err error) {
		for {
			pool, err := m.PoolSettings(ctx, order)
			isCurrent := s.Assignment.ConfigID == pool.ConfigID && s.Assignment.SchematicID == pool.SchematicID
			if err != nil || s.Assignment.Assigned() && isCurrent {
				return s, err
			}
			change.Config, change.Schematic = &pool.ConfigID, &pool.SchematicID
			if s, err = m.AssignWithoutProbe(ctx, actor, ref, change); err != nil {
				return s, err
			}
		}
	}
}

// nodeSettingsText lists the settings that the request sets, or returns "".
func (p *groupPlan) nodeSettingsText() string {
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

func (p *groupPlan) describeNodeSettings() (all []string) {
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
func (p *groupPlan) describePendingChanges() (all []string) {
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
	for _, w := range p.configs.Warnings {
		all = append(all, "Warning: "+w.Reason)
	}
	return all
}

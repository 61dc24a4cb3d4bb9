package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AddRule validates and stores a label and taint rule. Without a name, it gets one from its match.
func (m *Manager) AddRule(ctx context.Context, actor string, r fleet.Rule) (fleet.Rule, error) {
	if err := m.normalizeRule(ctx, &r); err != nil {
		return r, err
	}
	if err := rights.Check(ctx, rights.Level{Role: rights.Administrator}, r.ClusterID); err != nil {
		return r, err
	}
	r.ID, r.CreatedAt = fleet.NewID(), m.Now()
	r, err := m.Store.CreateRule(ctx, r)
	if err != nil {
		return r, err
	}
	return r, m.Store.Audit(ctx, actor, "rule.create", "rule", r.ID, RuleEventText(r, fleet.Rule{}))
}

// PlanRule returns the rule that AddRule would store, without ID and time.
func (m *Manager) PlanRule(ctx context.Context, r fleet.Rule) (fleet.Rule, error) {
	if err := m.normalizeRule(ctx, &r); err != nil {
		return r, err
	}
	err := m.Store.TryEdit(ctx, "plan a rule", func(e *store.Edit) error {
		created, err := e.CreateRule(ctx, r)
		r.Name = created.Name
		return err
	})
	return r, err
}

// RuleChange is a partial update of a rule. Nil fields stay unchanged.
type RuleChange struct {
	Name, Match, Cluster *string
	Labels               *map[string]string
	Taints               *[]fleet.Taint
	Off                  *bool
}

// ChangeRule updates a rule and keeps its position. Running nodes get the new labels and taints, and lose any that no rule sets any more.
func (m *Manager) ChangeRule(ctx context.Context, actor, ref string, change RuleChange) (fleet.Rule, error) {
	old, err := m.Store.Rule(ctx, ref)
	if err != nil {
		return old, err
	}
	r, err := m.changedRule(ctx, old, change)
	if err != nil {
		return r, err
	}
	if err := rights.Check(ctx, rights.Level{Role: rights.Administrator}, r.ClusterID); err != nil {
		return r, err
	}
	if err := m.Store.UpdateRule(ctx, r); err != nil {
		return r, err
	}
	return r, m.Store.Audit(ctx, actor, "rule.update", "rule", r.ID, RuleEventText(r, old))
}

// PlanRuleChange returns the rule that ChangeRule would store.
func (m *Manager) PlanRuleChange(ctx context.Context, ref string, change RuleChange) (fleet.Rule, error) {
	r, err := m.Store.Rule(ctx, ref)
	if err != nil {
		return r, err
	}
	if r, err = m.changedRule(ctx, r, change); err != nil {
		return r, err
	}
	return r, m.Store.TryEdit(ctx, "plan a rule", func(e *store.Edit) error { return e.UpdateRule(ctx, r) })
}

func (m *Manager) changedRule(ctx context.Context, r fleet.Rule, change RuleChange) (fleet.Rule, error) {
	if change.Name != nil && *change.Name != r.Name {
		if err := fleet.CheckName("rule", *change.Name); err != nil {
			return r, err
		}
		r.Name = *change.Name
	}

	if change.Match != nil {
		r.Match = *change.Match
	}
	if change.Cluster != nil {
		r.ClusterID = *change.Cluster
	}
	if change.Labels != nil {
		r.Labels = *change.Labels
	}
	if change.Taints != nil {
		r.Taints = *change.Taints
	}
	if change.Off != nil {
		r.Off = *change.Off
	}
	err := m.normalizeRule(ctx, &r)
	return r, err
}

// RuleEventText describes how old became r. For a new rule, old is the zero value.
func RuleEventText(r, old fleet.Rule) string {
	text := "changed " + r.Name
	switch {
	case old.ID == "":
		text = "created " + r.Name
	case old.Name != r.Name:
		text = "renamed " + old.Name + " to " + r.Name
	}
	text += ", for " + r.Match

	switch {
	case r.Off == old.Off:
		return text
	case r.Off:
		return text + ": disabled"
	}
	return text + ": enabled"
}

// normalizeRule validates r, resolves its cluster reference to an ID, and scopes its name.
func (m *Manager) normalizeRule(ctx context.Context, r *fleet.Rule) error {
	if err := r.Validate(); err != nil {
		return err
	}
	if r.ClusterID != "" {
		c, err := m.Store.Cluster(ctx, r.ClusterID)
		if err != nil {
			return err
		}
		r.ClusterID = c.ID
	}
	return m.scopeRuleName(ctx, r)
}

// scopeRuleName gives r a name that does not depend on rules that the caller cannot see. The name of a visible rule stays as it
// is: it is r's current name, or the store refuses it.
func (m *Manager) scopeRuleName(ctx context.Context, r *fleet.Rule) error {
	if rights.SeesAllNames(ctx) {
		return nil
	}
	visible, err := m.Store.Rules(ctx, "")
	if err != nil {
		return err
	}
	for i, other := range visible {
		if other.Name == r.Name {
			return nil
		}
		visible[i].Name = rights.UnscopedName(other.Name, other.ClusterID)
	}
	named := fleet.NameRules(append(visible, *r))[len(visible)]
	r.Name = rights.ScopedName(ctx, named.Name, r.ClusterID)
	return nil
}

// DeleteRule deletes a rule. Nodes lose the labels and taints that it set.
func (m *Manager) DeleteRule(ctx context.Context, actor, ref string) error {
	r, err := m.Store.Rule(ctx, ref)
	if err != nil {
		return err
	}
	if err := m.Store.RemoveRule(ctx, r.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "rule.delete", "rule", r.ID, "deleted "+r.Name)
}

package store

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// offPattern is the stored pattern of a rule that is off; see migration 0051. It matches no server in any release, because no
// label's key has a space, and no server's name an equals sign.
const offPattern = "switched off=yes"

// ruleColumns lists the columns that are read.
func ruleColumns(r *fleet.Rule) columns {
	return append(plainRuleColumns(r), column{"id", &r.ID}, column{"COALESCE(off_pattern, pattern)", &r.Match}, column{"off_pattern IS NOT NULL", &r.Off})
}

// ruleUpdateColumns lists the columns that UpdateRule writes.
func ruleUpdateColumns(r *fleet.Rule) columns {
	if r.Off {
		return append(plainRuleColumns(r), column{"pattern", offPattern}, column{"off_pattern", r.Match})
	}
	return append(plainRuleColumns(r), column{"pattern", r.Match}, column{"off_pattern", nil})
}

func plainRuleColumns(r *fleet.Rule) columns {
	return columns{
		{"name", &r.Name},
		{"cluster_id", nullStringAdapter{&r.ClusterID}},
		{"labels", jsonAdapter{&r.Labels}},
		{"taints", jsonAdapter{&r.Taints}},
		{"created_at", timeAdapter{&r.CreatedAt}},
	}
}

// CreateRule is Edit.CreateRule in a transaction of its own.
func (s *Store) CreateRule(ctx context.Context, r fleet.Rule) (created fleet.Rule, err error) {
	err = s.Edit(ctx, "create a rule", nil, func(e *Edit) (err error) {
		created, err = e.CreateRule(ctx, r)
		return err
	})
	return created, err
}

// CreateRule inserts a rule, filling in ID, Name and CreatedAt if they are empty. The error is fleet.NotFound if its cluster does
// not exist, and fleet.Conflict if its name is taken.
func (e *Edit) CreateRule(ctx context.Context, r fleet.Rule) (fleet.Rule, error) {
	all, err := e.t.storeRuleNames(ctx)
	if err != nil {
		return r, err
	}
	e.s.fillIDAndTime(&r.ID, &r.CreatedAt)
	if err := checkRuleName(r, all); err != nil {
		return r, err
	}
	r = fleet.NameRules(append(all, r))[len(all)]
	e.t.markChanged("rules", r.ID)
	err = ruleError(e.t.insert(ctx, "rules", append(ruleUpdateColumns(&r), column{"id", r.ID})), r)
	return r, err
}

// UpdateRule is Edit.UpdateRule in a transaction of its own.
func (s *Store) UpdateRule(ctx context.Context, r fleet.Rule) error {
	return s.Edit(ctx, "change rule "+r.Name, nil, func(e *Edit) error { return e.UpdateRule(ctx, r) })
}

// UpdateRule writes every field. A different CreatedAt moves the rule in the order.
func (e *Edit) UpdateRule(ctx context.Context, r fleet.Rule) error {
	all, err := e.t.storeRuleNames(ctx)
	if err != nil {
		return err
	}
	if err := checkRuleName(r, all); err != nil {
		return err
	}
	n, err := e.t.update(ctx, "rules", r.ID, ruleUpdateColumns(&r))
	e.t.markChanged("rules", r.ID)
	return requireRow(n, ruleError(err, r), "rule", r.ID)
}

func checkRuleName(r fleet.Rule, all []fleet.Rule) error {
	if slices.ContainsFunc(all, func(other fleet.Rule) bool { return other.Name == r.Name && other.ID != r.ID }) {
		return nameTakenError("rule", r.Name)
	}
	return nil
}

func ruleError(err error, r fleet.Rule) error {
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", r.ClusterID)
	}
	return err
}

// Rule returns the rule with the given ID or name. The suffix of rights.ScopedName is optional if only one rule matches.
func (s *Store) Rule(ctx context.Context, ref string) (fleet.Rule, error) {
	all, err := s.Rules(ctx, "")
	if err != nil {
		return fleet.Rule{}, err
	}
	i := slices.IndexFunc(all, func(r fleet.Rule) bool { return r.ID == ref })
	if i < 0 {
		i = slices.IndexFunc(all, func(r fleet.Rule) bool { return r.Name == ref })
	}
	hasScopedName := func(r fleet.Rule) bool { return r.Name == rights.ScopedName(ctx, ref, r.ClusterID) }
	if first := slices.IndexFunc(all, hasScopedName); i < 0 && !slices.ContainsFunc(all[first+1:], hasScopedName) {
		i = first
	}
	if i < 0 {
		return fleet.Rule{}, s.suggestSimilarNames(ctx, notFoundError("rule", ref), "rule", ref)
	}
	return all[i], nil
}

// Rules lists the rules that apply to a cluster, its own and the global ones, oldest first. An empty clusterID lists all rules.
func (s *Store) Rules(ctx context.Context, clusterID string) ([]fleet.Rule, error) {
	stored, err := selectRules(rights.Unscoped(ctx), s.reader)
	all := slices.DeleteFunc(fleet.NameRules(stored), func(r fleet.Rule) bool {
		return r.ClusterID != "" && (clusterID != "" && r.ClusterID != clusterID || !rights.ScopeOf(ctx).Contains(r.ClusterID))
	})
	return all, s.wrapError("list rules", err)
}

// selectRules returns the rules as stored, so some may lack a name. It has no filter, because a derived name depends on all rules.
func selectRules(ctx context.Context, q queryer) ([]fleet.Rule, error) {
	return selectAll(ctx, q, ruleColumns, `rules ORDER BY created_at, id`)
}

// RemoveRule is Edit.RemoveRule in a transaction of its own.
func (s *Store) RemoveRule(ctx context.Context, id string) error {
	return s.Edit(ctx, "remove rule "+id, nil, func(e *Edit) error { return e.RemoveRule(ctx, id) })
}

// RemoveRule deletes a rule. The reconciler removes its labels and taints from nodes in its next round.
func (e *Edit) RemoveRule(ctx context.Context, id string) error {
	if _, err := e.t.storeRuleNames(ctx); err != nil {
		return err
	}
	e.t.watch(ctx, "rules", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `DELETE FROM rules WHERE id = $1`, id))
	e.t.markChanged("rules", id)
	return requireRow(n, err, "rule", id)
}

// storeRuleNames stores the derived names and returns all rules. Every write to rules calls it first, because the write could
// change which names are derived. It holds a lock until the commit, so that two writers never take the same name.
func (t *tx) storeRuleNames(ctx context.Context) ([]fleet.Rule, error) {
	if err := t.lockCounter(ctx, "rules"); err != nil {
		return nil, err
	}
	stored, err := selectRules(ctx, t)
	if err != nil {
		return nil, err
	}
	named := fleet.NameRules(stored)
	for i, r := range named {
		if stored[i].Name != "" {
			continue
		}
		if _, err := t.ExecContext(ctx, `UPDATE rules SET name = $2 WHERE id = $1`, r.ID, r.Name); err != nil {
			return nil, err
		}
	}
	return named, nil
}

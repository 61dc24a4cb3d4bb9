package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ruleUpdateColumns lists the columns that UpdateRule writes.
func ruleUpdateColumns(r *fleet.Rule) columns {
	return columns{
		{"cluster_id", nullStringAdapter{&r.ClusterID}},
		{"pattern", &r.Match},
		{"labels", jsonAdapter{&r.Labels}},
		{"taints", jsonAdapter{&r.Taints}},
	}
}

func ruleColumns(r *fleet.Rule) columns {
	return append(ruleUpdateColumns(r), column{"id", &r.ID}, column{"created_at", timeAdapter{&r.CreatedAt}})
}

// CreateRule inserts a rule. The error is fleet.NotFound if its cluster does not exist.
func (s *Store) CreateRule(ctx context.Context, r fleet.Rule) (fleet.Rule, error) {
	s.fillIDAndTime(&r.ID, &r.CreatedAt)
	err := s.write(ctx, "create a rule", func(t *tx) error {
		err := t.insert(ctx, "rules", ruleColumns(&r))
		t.markChanged("rules", r.ID)
		return err
	})
	return r, ruleError(err, r)
}

// UpdateRule writes every field except CreatedAt.
func (s *Store) UpdateRule(ctx context.Context, r fleet.Rule) error {
	err := s.write(ctx, "change rule "+r.ID, func(t *tx) error {
		n, err := t.update(ctx, "rules", r.ID, ruleUpdateColumns(&r))
		t.markChanged("rules", r.ID)
		return requireRow(n, err, "rule", r.ID)
	})
	return ruleError(err, r)
}

func ruleError(err error, r fleet.Rule) error {
	if isForeignKeyViolation(err) {
		return notFoundError("cluster", r.ClusterID)
	}
	return err
}

func (s *Store) Rule(ctx context.Context, id string) (fleet.Rule, error) {
	return getByRef(ctx, s, "rule", id, ruleColumns, `rules WHERE id = $1`)
}

// Rules lists the rules that apply to a cluster, its own and the global ones, oldest first. An empty clusterID lists all rules.
func (s *Store) Rules(ctx context.Context, clusterID string) ([]fleet.Rule, error) {
	f := filter{}
	if clusterID != "" {
		f.and("(cluster_id = $? OR cluster_id IS NULL)", clusterID)
	}
	all, err := selectAll(ctx, s.reader, ruleColumns, `rules`+f.where()+` ORDER BY created_at, id`, f.args...)
	return all, s.wrapError("list rules", err)
}

// RemoveRule deletes a rule. The reconciler removes its labels and taints from nodes in its next round.
func (s *Store) RemoveRule(ctx context.Context, id string) error {
	return s.write(ctx, "remove rule "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM rules WHERE id = $1`, id))
		t.markChanged("rules", id)
		return requireRow(n, err, "rule", id)
	})
}

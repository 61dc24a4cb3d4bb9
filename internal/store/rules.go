package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ruleSettings lists the columns that UpdateRule writes.
func ruleSettings(c *fleet.Rule) columns {
	return columns{
		{"cluster_id", optional{&c.ClusterID}},
		{"pattern", &c.Match},
		{"labels", document{&c.Labels}},
		{"taints", document{&c.Taints}},
	}
}

func ruleColumns(c *fleet.Rule) columns {
	return append(ruleSettings(c), column{"id", &c.ID}, column{"created_at", moment{&c.CreatedAt}})
}

// CreateRule writes a new rule. fleet.NotFound when its cluster does not exist.
func (s *Store) CreateRule(ctx context.Context, c fleet.Rule) (fleet.Rule, error) {
	s.stamp(&c.ID, &c.CreatedAt)
	err := s.write(ctx, "create a rule", func(t *tx) error {
		err := t.insert(ctx, "rules", ruleColumns(&c))
		t.changed("rules", c.ID)
		return err
	})
	return c, ruleError(err, c)
}

// UpdateRule writes everything but the time.
func (s *Store) UpdateRule(ctx context.Context, c fleet.Rule) error {
	err := s.write(ctx, "change rule "+c.ID, func(t *tx) error {
		n, err := t.update(ctx, "rules", c.ID, ruleSettings(&c))
		t.changed("rules", c.ID)
		return one(n, err, "rule", c.ID)
	})
	return ruleError(err, c)
}

func ruleError(err error, c fleet.Rule) error {
	if dangling(err) {
		return missing("cluster", c.ClusterID)
	}
	return err
}

// Rule reads one by its id.
func (s *Store) Rule(ctx context.Context, id string) (fleet.Rule, error) {
	return lookUp(ctx, s, "rule", id, ruleColumns, `rules WHERE id = $1`)
}

// Rules lists rules, oldest first: all ("") or those that apply to a cluster, which are its own and the common ones.
func (s *Store) Rules(ctx context.Context, clusterID string) ([]fleet.Rule, error) {
	f := filter{}
	if clusterID != "" {
		f.and("(cluster_id = $? OR cluster_id IS NULL)", clusterID)
	}
	all, err := selectAll(ctx, s.reader, ruleColumns, `rules`+f.where()+` ORDER BY created_at, id`, f.args...)
	return all, s.explain("list rules", err)
}

// RemoveRule removes a rule; what it put on nodes goes with the next look at them.
func (s *Store) RemoveRule(ctx context.Context, id string) error {
	return s.write(ctx, "remove rule "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `DELETE FROM rules WHERE id = $1`, id))
		t.changed("rules", id)
		return one(n, err, "rule", id)
	})
}

package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const configsJoinContents = `configs JOIN layers ON layers.scope = 'config' AND layers.owner_id = configs.id
	LEFT JOIN config_contents ON config_contents.revision = layers.revision`

// configTableColumns lists the columns of the table configs. The rest of a config is its layer.
func configTableColumns(c *fleet.Config) columns {
	return columns{
		{"id", &c.ID},
		{"name", &c.Name},
		{"created_at", timeAdapter{&c.CreatedAt}},
	}
}

// configColumns lists the columns of configsJoinContents.
func (s *Store) configColumns(c *fleet.Config) columns {
	return append(configTableColumns(c), columns{
		{"layers.revision", nullStringAdapter{&c.Revision}},
		{"draft", nullStringAdapter{&c.Draft}},
		{"draft_base", &c.DraftBase},
		// A config that has only a draft was never saved.
		{"CASE WHEN saved_at = 0 THEN created_at ELSE saved_at END", timeAdapter{&c.UpdatedAt}},
		s.contentsColumn(&c.Revision, &c.Contents),
	}...)
}

// CreateConfig inserts a config and its first revision. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateConfig(ctx context.Context, c fleet.Config, actor string) (out fleet.Config, err error) {
	err = s.Edit(ctx, "create config "+c.Name, nil, func(e *Edit) error {
		out, err = e.CreateConfig(ctx, c, LayerEdit{Verb: VerbSave, Actor: actor})
		return err
	})
	return out, err
}

// CreateConfig is like Store.CreateConfig, within the edit. save gives the actor, the reason, and whether it is a draft.
func (e *Edit) CreateConfig(ctx context.Context, c fleet.Config, save LayerEdit) (fleet.Config, error) {
	e.s.fillIDAndTime(&c.ID, &c.CreatedAt)
	err := e.t.insert(ctx, "configs", configTableColumns(&c))
	if err != nil {
		return c, wrapNameTaken(err, "config", c.Name)
	}
	e.t.markChanged("configs", c.ID)
	save.Scope, save.OwnerID, save.Contents, save.Base = fleet.ScopeConfig, c.ID, c.Contents, ""
	l, err := e.SaveLayer(ctx, save)
	return withLayer(c, l), err
}

// UpdateConfig writes the name and contents, with a new revision if the contents changed. If c.Revision is set, it must still be
// the current revision, or the error is fleet.Conflict. save gives the actor, the reason, and whether it is a draft.
func (e *Edit) UpdateConfig(ctx context.Context, c fleet.Config, save LayerEdit) (fleet.Config, error) {
	e.t.watch(ctx, "configs", c.ID)
	n, err := rowsAffected(e.t.ExecContext(ctx, `UPDATE configs SET name = $2 WHERE id = $1`, c.ID, c.Name)) // also locks the row
	if err := requireRow(n, err, "config", c.ID); err != nil {
		return c, wrapNameTaken(err, "config", c.Name)
	}
	e.t.markChanged("configs", c.ID)
	old, err := selectAll(ctx, e.t, e.s.configColumns, configsJoinContents+` WHERE configs.id = $1`, c.ID)
	if err != nil {
		return c, err
	}
	if len(old) == 0 {
		return c, notFoundError("config", c.ID)
	}
	if c.Revision != "" && c.Revision != old[0].Revision && !(save.Verb == VerbDraft && c.Revision == old[0].Draft) {
		return c, fleet.Errorf(fleet.Conflict, "config %s was modified concurrently", c.Name).WithHint("check what changed, and save again")
	}
	save.Scope, save.OwnerID, save.Contents, save.Base = fleet.ScopeConfig, c.ID, c.Contents, ""
	l, err := e.SaveLayer(ctx, save)
	c.CreatedAt = old[0].CreatedAt
	return withLayer(c, l), err
}

func withLayer(c fleet.Config, l fleet.Layer) fleet.Config {
	c.Contents, c.Revision, c.Draft, c.DraftBase, c.UpdatedAt = l.Contents, l.Revision, l.Draft, l.DraftBase, l.SavedAt
	if c.UpdatedAt.IsZero() {
		c.UpdatedAt = c.CreatedAt
	}
	return c
}

// Config returns the config with this ID or name.
func (s *Store) Config(ctx context.Context, ref string) (fleet.Config, error) {
	return getByRef(ctx, s, "config", ref, s.configColumns, configsJoinContents+` WHERE id = $1 OR name = $1`)
}

// Configs lists all configs, sorted by name.
func (s *Store) Configs(ctx context.Context) ([]fleet.Config, error) {
	all, err := selectAll(ctx, s.reader, s.configColumns, configsJoinContents+` ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list configs", err)
}

// RemoveConfig deletes a config; its revisions stay readable. If it is in use, a fleet.Conflict error names the users.
func (e *Edit) RemoveConfig(ctx context.Context, id string) error {
	if err := removeLayer(ctx, e.t, fleet.ScopeConfig, id); err != nil {
		return err
	}
	return e.t.removeUnlessUsed(ctx, "config", "configs", id, `DELETE FROM configs WHERE id = $1`, `
		SELECT 'cluster ' || name FROM clusters WHERE config_id = $1
		UNION ALL SELECT 'server ' || name FROM servers WHERE config_id = $1
		UNION ALL SELECT 'node pool ' || c.name || '/' || g.name
		FROM worker_groups g JOIN clusters c ON c.id = g.cluster_id WHERE g.config_id = $1`)
}

// removeUnlessUsed deletes a record, unless usersQuery finds users of it.
func (t *tx) removeUnlessUsed(ctx context.Context, kind, table, id, deleteQuery, usersQuery string) error {
	names, err := queryAll(ctx, t, scanText, usersQuery, id)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fleet.Errorf(fleet.Conflict, "%s %s is used by %s", kind, id, joinFewNames(names)).WithHint("assign them a different one first")
	}
	t.watch(ctx, table, id)
	n, err := rowsAffected(t.ExecContext(ctx, deleteQuery, id))
	if isForeignKeyViolation(err) {
		return fleet.Errorf(fleet.Conflict, "%s %s was just assigned to a server or cluster", kind, id).WithHint("assign them a different one first")
	}
	t.markChanged(table, id)
	return requireRow(n, err, kind, id)
}

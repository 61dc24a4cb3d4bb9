package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// schematicSettings lists the columns that UpdateSchematic writes.
func schematicSettings(c *fleet.Schematic) columns {
	return columns{{"name", &c.Name}, {"body", &c.YAML}}
}

func schematicColumns(c *fleet.Schematic) columns {
	return append(schematicSettings(c), column{"id", &c.ID}, column{"created_at", timeScanner{&c.CreatedAt}})
}

// CreateSchematic inserts a schematic. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateSchematic(ctx context.Context, c fleet.Schematic) (fleet.Schematic, error) {
	s.fillIDAndTime(&c.ID, &c.CreatedAt)
	return c, s.write(ctx, "create schematic "+c.Name, func(t *tx) error { return (&Edit{s: s, t: t}).CreateSchematic(ctx, c) })
}

// CreateSchematic is like Store.CreateSchematic, within the edit. ID and CreatedAt must already be set.
func (e *Edit) CreateSchematic(ctx context.Context, c fleet.Schematic) error {
	err := e.t.insert(ctx, "schematics", schematicColumns(&c))
	e.t.markChanged("schematics", c.ID)
	return wrapNameTaken(err, "schematic", c.Name)
}

// UpdateSchematic writes the name and YAML.
func (e *Edit) UpdateSchematic(ctx context.Context, c fleet.Schematic) error {
	n, err := e.t.update(ctx, "schematics", c.ID, schematicSettings(&c))
	e.t.markChanged("schematics", c.ID)
	return wrapNameTaken(requireRow(n, err, "schematic", c.ID), "schematic", c.Name)
}

// Schematic returns the schematic with this ID or name.
func (s *Store) Schematic(ctx context.Context, ref string) (fleet.Schematic, error) {
	return getByRef(ctx, s, "schematic", ref, schematicColumns, `schematics WHERE id = $1 OR name = $1`)
}

// Schematics lists all schematics, sorted by name.
func (s *Store) Schematics(ctx context.Context) ([]fleet.Schematic, error) {
	all, err := selectAll(ctx, s.reader, schematicColumns, `schematics ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list schematics", err)
}

// RemoveSchematic deletes a schematic. If it is in use, a fleet.Conflict error names the users.
func (s *Store) RemoveSchematic(ctx context.Context, id string) error {
	return s.removeUnlessUsed(ctx, "schematic", "schematics", id, `DELETE FROM schematics WHERE id = $1`, `
		SELECT 'cluster ' || name FROM clusters WHERE schematic_id = $1
		UNION ALL SELECT 'server ' || name FROM servers WHERE schematic_id = $1`)
}

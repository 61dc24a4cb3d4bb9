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
	return append(schematicSettings(c), column{"id", &c.ID}, column{"created_at", moment{&c.CreatedAt}})
}

// CreateSchematic writes a new schematic. fleet.Conflict when the name is taken.
func (s *Store) CreateSchematic(ctx context.Context, c fleet.Schematic) (fleet.Schematic, error) {
	s.stamp(&c.ID, &c.CreatedAt)
	return c, s.write(ctx, "create schematic "+c.Name, func(t *tx) error { return (&Edit{s: s, t: t}).CreateSchematic(ctx, c) })
}

// CreateSchematic is Store.CreateSchematic as a part of an edit. The schematic has its id and time already.
func (e *Edit) CreateSchematic(ctx context.Context, c fleet.Schematic) error {
	err := e.t.insert(ctx, "schematics", schematicColumns(&c))
	e.t.changed("schematics", c.ID)
	return taken(err, "schematic", c.Name)
}

// UpdateSchematic writes name and YAML.
func (s *Store) UpdateSchematic(ctx context.Context, c fleet.Schematic) error {
	return s.Edit(ctx, "change schematic "+c.Name, nil, func(e *Edit) error { return e.UpdateSchematic(ctx, c) })
}

// UpdateSchematic is Store.UpdateSchematic as a part of an edit.
func (e *Edit) UpdateSchematic(ctx context.Context, c fleet.Schematic) error {
	n, err := e.t.update(ctx, "schematics", c.ID, schematicSettings(&c))
	e.t.changed("schematics", c.ID)
	return taken(one(n, err, "schematic", c.ID), "schematic", c.Name)
}

// Schematic reads one by id or name.
func (s *Store) Schematic(ctx context.Context, ref string) (fleet.Schematic, error) {
	return lookUp(ctx, s, "schematic", ref, schematicColumns, `schematics WHERE id = $1 OR name = $1`)
}

// Schematics lists all by name.
func (s *Store) Schematics(ctx context.Context) ([]fleet.Schematic, error) {
	all, err := selectAll(ctx, s.reader, schematicColumns, `schematics ORDER BY `+s.byName("name"))
	return all, s.explain("list schematics", err)
}

// RemoveSchematic removes a schematic. fleet.Conflict names who uses it.
func (s *Store) RemoveSchematic(ctx context.Context, id string) error {
	return s.removeUsed(ctx, "schematic", "schematics", id, `DELETE FROM schematics WHERE id = $1`, `
		SELECT 'cluster ' || name FROM clusters WHERE schematic_id = $1
		UNION ALL SELECT 'server ' || name FROM servers WHERE schematic_id = $1`)
}

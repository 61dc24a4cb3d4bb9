package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// schematicUpdateColumns lists the columns that UpdateSchematic writes.
func schematicUpdateColumns(s *fleet.Schematic) columns {
	return columns{{"name", &s.Name}, {"body", &s.YAML}}
}

func schematicColumns(s *fleet.Schematic) columns {
	return append(schematicUpdateColumns(s), column{"id", &s.ID}, column{"created_at", timeAdapter{&s.CreatedAt}})
}

// CreateSchematic inserts a schematic. The error is fleet.Conflict if the name is taken.
func (s *Store) CreateSchematic(ctx context.Context, schematic fleet.Schematic) (fleet.Schematic, error) {
	s.fillIDAndTime(&schematic.ID, &schematic.CreatedAt)
	return schematic, s.write(ctx, "create schematic "+schematic.Name, func(t *tx) error { return (&Edit{s: s, t: t}).CreateSchematic(ctx, schematic) })
}

// CreateSchematic is like Store.CreateSchematic, within the edit. ID and CreatedAt must already be set.
func (e *Edit) CreateSchematic(ctx context.Context, schematic fleet.Schematic) error {
	err := e.t.insert(ctx, "schematics", schematicColumns(&schematic))
	e.t.markChanged("schematics", schematic.ID)
	return wrapNameTaken(err, "schematic", schematic.Name)
}

// UpdateSchematic writes the name and YAML.
func (e *Edit) UpdateSchematic(ctx context.Context, schematic fleet.Schematic) error {
	n, err := e.t.update(ctx, "schematics", schematic.ID, schematicUpdateColumns(&schematic))
	e.t.markChanged("schematics", schematic.ID)
	return wrapNameTaken(requireRow(n, err, "schematic", schematic.ID), "schematic", schematic.Name)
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
	return s.Edit(ctx, "remove schematic "+id, nil, func(e *Edit) error { return e.RemoveSchematic(ctx, id) })
}

// RemoveSchematic is like Store.RemoveSchematic, within the edit.
func (e *Edit) RemoveSchematic(ctx context.Context, id string) error {
	return e.t.removeUnlessUsed(ctx, "schematic", "schematics", id, `DELETE FROM schematics WHERE id = $1`, `
		SELECT 'cluster ' || name FROM clusters WHERE schematic_id = $1
		UNION ALL SELECT 'server ' || name FROM servers WHERE schematic_id = $1
		UNION ALL SELECT 'node pool ' || c.name || '/' || g.name
		FROM worker_groups g JOIN clusters c ON c.id = g.cluster_id WHERE g.schematic_id = $1`)
}

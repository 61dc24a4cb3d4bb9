package store_test

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// These functions make a single change in an Edit of its own.

func updateConfig(ctx context.Context, s *store.Store, c fleet.Config, actor string) (out fleet.Config, err error) {
	err = s.Edit(ctx, "change config "+c.Name, nil, func(e *store.Edit) error {
		out, err = e.UpdateConfig(ctx, c, store.LayerEdit{Verb: store.VerbSave, Actor: actor})
		return err
	})
	return out, err
}

func removeConfig(ctx context.Context, s *store.Store, id string) error {
	return s.Edit(ctx, "remove config "+id, nil, func(e *store.Edit) error { return e.RemoveConfig(ctx, id) })
}

func updateSchematic(ctx context.Context, s *store.Store, c fleet.Schematic) error {
	return s.Edit(ctx, "change schematic "+c.Name, nil, func(e *store.Edit) error { return e.UpdateSchematic(ctx, c) })
}

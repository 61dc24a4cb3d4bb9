package api

import (
	"context"
	"math"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

// schematicRoutes registers the routes for schematics and for the image factory's extensions and overlays.
func (a *api) schematicRoutes(h huma.API) {
	addRoute(a, h, "list-schematics", "GET /schematics", "List the schematics", a.listSchematics)
	addRoute(a, h, "create-schematic", "POST /schematics", "Create a schematic", a.createSchematic, statusCreated)
	addRoute(a, h, "show-schematic", "GET /schematics/{ref}", "Show a schematic", a.showSchematic)
	addRoute(a, h, "update-schematic", "PUT /schematics/{ref}", "Update a schematic", a.updateSchematic)
	addRoute(a, h, "delete-schematic", "DELETE /schematics/{ref}", "Delete a schematic", a.deleteSchematic)
	addRoute(a, h, "check-schematic", "GET /schematics/{ref}/check", "Show which parts of a schematic are missing in Talos versions", a.checkSchematic)
	addRoute(a, h, "list-extensions", "GET /factory/extensions", "List the official extensions of a Talos version", a.listExtensions)
	addRoute(a, h, "list-overlays", "GET /factory/overlays", "List the official overlays of a Talos version", a.listOverlays)
}

// ByVersion is the query parameter that selects a Talos version.
type ByVersion struct {
	TalosVersion string `query:"talosVersion" doc:"v1.14.1"`
}

func (a *api) listSchematics(ctx context.Context, _ *empty) (*body[client.List[client.Schematic]], error) {
	all, err := a.store.Schematics(ctx)
	if err != nil {
		return nil, err
	}
	duplicates, err := a.Manager.DuplicateSchematics(ctx)
	return respond(toList(all, func(s fleet.Schematic) client.Schematic { return a.toSchematic(s, duplicates) }), err)
}

func (a *api) showSchematic(ctx context.Context, in *ByRef) (*body[client.Schematic], error) {
	return a.schematicResponse(ctx, in.Ref)
}

func (a *api) schematicResponse(ctx context.Context, ref string) (*body[client.Schematic], error) {
	s, err := a.store.Schematic(ctx, ref)
	if err != nil {
		return nil, err
	}
	duplicates, err := a.Manager.DuplicateSchematics(ctx)
	if err != nil {
		return nil, err
	}
	out := a.toSchematic(s, duplicates)
	upgrades, err := a.Manager.SchematicUpgrades(ctx, s.ID)
	out.Upgrades = convertSliceOrNil(upgrades, toPendingUpgrade)
	return respond(out, err)
}

func (a *api) createSchematic(ctx context.Context, in *body[client.NewSchematic]) (*body[client.Schematic], error) {
	n := in.Body
	s, err := a.Manager.CreateSchematic(ctx, access.Actor(ctx), manage.SchematicEdit{
		Name: n.Name, YAML: &n.YAML, Parts: fromSchematicParts(n.Parts), TalosVersion: n.TalosVersion, Unchecked: n.Unchecked,
	})
	if err != nil {
		return nil, err
	}
	return a.schematicResponse(ctx, s.ID)
}

type UpdateSchematicInput struct {
	ByRef
	body[client.SchematicUpdate]
}

func (a *api) updateSchematic(ctx context.Context, in *UpdateSchematicInput) (*body[client.Schematic], error) {
	u := in.Body
	s, err := a.Manager.UpdateSchematic(ctx, access.Actor(ctx), in.Ref, manage.SchematicEdit{
		Name: u.Name, YAML: u.YAML, Parts: fromSchematicParts(u.Parts), BaseID: u.FactoryID, TalosVersion: u.TalosVersion, Unchecked: u.Unchecked,
	})
	if err != nil {
		return nil, err
	}
	return a.schematicResponse(ctx, s.ID)
}

func (a *api) deleteSchematic(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.DeleteSchematic(ctx, access.Actor(ctx), in.Ref)
}

type CheckSchematicInput struct {
	ByRef
	ByVersion
}

func (a *api) checkSchematic(ctx context.Context, in *CheckSchematicInput) (*body[client.List[client.SchematicReport]], error) {
	all, err := a.Manager.CheckSchematic(ctx, in.Ref, in.TalosVersion)
	return respond(listOf(all), err)
}

// SearchFactoryInput filters the factory's extensions or overlays.
type SearchFactoryInput struct {
	ByVersion
	Search string `query:"search" doc:"part of the name or description, case-insensitive"`
}

func (a *api) listExtensions(ctx context.Context, in *SearchFactoryInput) (*body[client.ExtensionList], error) {
	version, all, err := a.Manager.SearchExtensions(ctx, in.TalosVersion, in.Search)
	return respond(client.ExtensionList{TalosVersion: version, Items: listOf(all).Items}, err)
}

func (a *api) listOverlays(ctx context.Context, in *SearchFactoryInput) (*body[client.OverlayList], error) {
	version, all, err := a.Manager.SearchOverlays(ctx, in.TalosVersion, in.Search)
	return respond(client.OverlayList{TalosVersion: version, Items: listOf(all).Items}, err)
}

// toSchematic converts a schematic, computing its factory ID locally. Stored schematics were validated, so the ID and parts are
// missing only if another release stored the schematic.
func (a *api) toSchematic(s fleet.Schematic, duplicates map[string][]string) client.Schematic {
	id, err := a.Manager.Factory.SchematicID(s.YAML)
	if err != nil {
		id = ""
	}
	v := client.Schematic{ID: s.ID, Name: s.Name, FactoryID: id, YAML: s.YAML, SameAs: duplicates[s.ID], CreatedAt: s.CreatedAt}
	if c, err := a.Manager.ParseCustomization(s); err == nil {
		v.Parts = toSchematicParts(c)
	}
	return v
}

func toSchematicParts(c fleet.Customization) *client.SchematicParts {
	p := &client.SchematicParts{
		Extensions: c.Extensions, KernelArgs: c.KernelArgs, Bootloader: c.Bootloader, SectorSize: c.SectorSize, MachineConfig: c.MachineConfig,
	}
	for _, m := range c.Meta {
		p.Meta = append(p.Meta, client.MetaValue(m))
	}
	if c.Overlay.Name != "" {
		p.Overlay = &client.Overlay{Name: c.Overlay.Name, Image: c.Overlay.Image, Options: c.Overlay.Options}
	}
	if c.SecureBoot != (fleet.SecureBoot{}) {
		p.SecureBoot = &client.SecureBoot{WellKnownCertificates: c.SecureBoot.WellKnownCertificates, EnrollKeys: c.SecureBoot.EnrollKeys}
	}
	return p
}

func fromSchematicParts(p *client.SchematicParts) *fleet.Customization {
	if p == nil {
		return nil
	}
	c := &fleet.Customization{
		Extensions: p.Extensions, KernelArgs: p.KernelArgs, Bootloader: p.Bootloader, SectorSize: p.SectorSize, MachineConfig: p.MachineConfig,
	}
	for _, m := range p.Meta {
		c.Meta = append(c.Meta, fleet.MetaValue(m))
	}
	if p.Overlay != nil {
		c.Overlay = fleet.Overlay{Name: p.Overlay.Name, Image: p.Overlay.Image}
		if options, ok := floatsToInts(p.Overlay.Options).(map[string]any); ok && len(options) > 0 {
			c.Overlay.Options = options
		}
	}
	if p.SecureBoot != nil {
		c.SecureBoot = fleet.SecureBoot{WellKnownCertificates: p.SecureBoot.WellKnownCertificates, EnrollKeys: p.SecureBoot.EnrollKeys}
	}
	return c
}

// floatsToInts converts the whole numbers in decoded JSON from float64 to int64, so that YAML writes them as users do. This
// matters because a schematic's ID is the hash of its text.
func floatsToInts(v any) any {
	switch v := v.(type) {
	case map[string]any:
		converted := make(map[string]any, len(v))
		for name, item := range v {
			converted[name] = floatsToInts(item)
		}
		return converted
	case []any:
		converted := make([]any, 0, len(v))
		for _, item := range v {
			converted = append(converted, floatsToInts(item))
		}
		return converted
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
			return int64(v)
		}
	}
	return v
}

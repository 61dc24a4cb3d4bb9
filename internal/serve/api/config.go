package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

func (a *api) listConfigs(ctx context.Context, _ *empty) (*body[client.List[client.Config]], error) {
	all, err := a.store.Configs(ctx)
	if err != nil {
		return nil, err
	}
	contents := make([]*fleet.Contents, len(all))
	for i := range all {
		contents[i] = &all[i].Contents
	}
	hidden, err := a.Manager.RedactContents(ctx, contents...)
	if err != nil {
		return nil, err
	}
	out := toList(all, toConfig)
	for i := range out.Items {
		out.Items[i].Hidden = hidden[i]
	}
	return respond(out, nil)
}

func (a *api) showConfig(ctx context.Context, in *struct {
	ByRef
	Secrets
},
) (*body[client.Config], error) {
	c, err := a.store.Config(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return a.configResponse(ctx, c, in.Secrets.Secrets)
}

// configResponse responds with a config. It redacts the secrets unless they are requested, which is audited.
func (a *api) configResponse(ctx context.Context, c fleet.Config, secrets bool) (*body[client.Config], error) {
	ref := patches.LayerRef{Scope: fleet.ScopeConfig, Owner: c.ID}
	hidden, err := a.Manager.RedactOrAudit(ctx, access.Actor(ctx), ref, secrets, &c.Contents)
	if err != nil {
		return nil, err
	}
	out := toConfig(c)
	out.Hidden = hidden[0]
	return respond(out, nil)
}

func (a *api) createConfig(ctx context.Context, in *body[client.NewConfig]) (*body[client.Config], error) {
	c := fleet.Config{Name: in.Body.Name}
	c.Contents = fromContents(in.Body.ConfigContents)
	c, err := a.Manager.SaveConfigWithOptions(ctx, access.Actor(ctx), c, patches.SaveOptions{Modernise: in.Body.Modernise})
	if err != nil {
		return nil, err
	}
	return a.configResponse(ctx, c, false)
}

func (a *api) updateConfig(ctx context.Context, in *struct {
	ByRef
	Body client.ConfigUpdate
},
) (*body[client.Config], error) {
	c, err := a.store.Config(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if in.Body.Name != "" {
		c.Name = in.Body.Name
	}
	c.Revision = in.Body.Revision
	c.Contents = fromContents(in.Body.ConfigContents)
	if c, err = a.Manager.SaveConfigWithOptions(ctx, access.Actor(ctx), c, patches.SaveOptions{Base: c.Revision, Modernise: in.Body.Modernise, NextInstall: in.Body.NextInstall}); err != nil {
		return nil, err
	}
	return a.configResponse(ctx, c, false)
}

func (a *api) deleteConfig(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.DeleteConfig(ctx, access.Actor(ctx), in.Ref)
}

func toConfig(c fleet.Config) client.Config {
	return client.Config{ID: c.ID, Name: c.Name, Revision: c.Revision, CreatedAt: c.CreatedAt, UpdatedAt: c.UpdatedAt, ConfigContents: toContents(c.Contents)}
}

func toContents(c fleet.Contents) client.ConfigContents {
	out := field.Convert[client.ConfigContents](c)
	out.Variables = c.Variables
	for _, p := range c.Patches {
		out.Patches = append(out.Patches, toPatch(p))
	}
	return out
}

func toPatch(p fleet.Patch) client.Patch { return field.Convert[client.Patch](p) }

func fromContents(c client.ConfigContents) fleet.Contents {
	out := field.Convert[fleet.Contents](c)
	out.Variables = c.Variables
	for _, p := range c.Patches {
		out.Patches = append(out.Patches, fromPatch(p))
	}
	return out
}

func fromPatch(p client.Patch) fleet.Patch { return field.Convert[fleet.Patch](p) }

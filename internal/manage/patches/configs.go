package patches

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SaveConfig creates a config (if c.ID is empty) or updates it, provided it is still at c.Revision. It rejects a config that
// would break a server that uses it, or that could work on no server.
func (ls *Layers) SaveConfig(ctx context.Context, actor string, c fleet.Config) (fleet.Config, error) {
	return ls.SaveConfigWithOptions(ctx, actor, c, SaveOptions{Base: c.Revision})
}

// SaveConfigWithOptions is like SaveConfig with a reason, or as a draft. A new config saved as a draft is empty until the draft
// is published.
func (ls *Layers) SaveConfigWithOptions(ctx context.Context, actor string, c fleet.Config, opts SaveOptions) (saved fleet.Config, err error) {
	verb := "config.update"
	if c.ID == "" {
		verb, c.ID = "config.create", fleet.NewID()
	}
	prepare := func(snap *snapshot, opts SaveOptions) (*PendingWrite, error) {
		old, known := snap.Configs[c.ID]
		if !known && verb == "config.update" {
			return nil, fleet.Errorf(fleet.NotFound, "no config %q", c.ID).WithHint("list them with `%s`", fleet.Command("config list", ""))
		}
		if err := ls.checkMayWrite(ctx, configLayer(c), opts.Draft && c.Name == old.Name); err != nil {
			return nil, err
		}
		if err := rights.CheckRename(ctx, old.Name, c.Name); err != nil {
			return nil, err
		}
		opts.Base = expandBaseRevision(opts.Base, old.Layer())
		c := c
		c.Revision = opts.Base
		if err := snap.admit(ctx, configLayer(c), &c.Contents, old.Contents); err != nil {
			return nil, err
		}
		if opts.Modernise {
			layer, contents := configLayer(c), c.Contents.Clone()
			if err := ls.moderniseNewPatches(ctx, snap, &layer, old.Contents, &contents); err != nil {
				return nil, err
			}
			c.Contents = contents
		}
		t, err := ls.checkConfig(ctx, snap, c, old, opts)
		if err != nil {
			return nil, err
		}
		edit := store.LayerEdit{Verb: store.VerbSave, Actor: actor, Reason: t.RedactLine(opts.Reason)}
		if opts.Draft {
			edit.Verb = store.VerbDraft
		}
		return &PendingWrite{Action: "save config " + c.Name, Write: func(e *store.Edit) (err error) {
			write := e.UpdateConfig
			if !known {
				write = e.CreateConfig
			}
			if saved, err = write(ctx, c, edit); err != nil {
				return err
			}
			return e.Audit(ctx, actor, verb, "config", c.ID, describeConfigSave(saved, old, c, edit))
		}}, nil
	}
	err = ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) { return prepare(snap, opts) })

	return saved, ls.suggestOption(ctx, err, opts, func(opts SaveOptions) error {
		snap, _, err := ls.Renderer.currentSnapshot(ctx)
		if err == nil {
			_, err = prepare(snap, opts)
		}
		return err
	})
}

// checkConfig checks a config before it is saved, and returns the trial.
func (ls *Layers) checkConfig(ctx context.Context, snap *snapshot, c, old fleet.Config, opts SaveOptions) (*Trial, error) {
	if err := fleet.CheckName("config", c.Name); err != nil {
		return nil, err
	}
	t, layer := ls.newTrial(snap, "config "+c.Name), configLayer(c)
	if old.ID != "" {
		layer = configLayer(old)
	}
	t.nextInstall = opts.NextInstall
	t.stageLayer(layer, c.Contents)
	if err := t.addAffectedServers(ctx); err != nil {
		return t, err
	}
	if err := validateContents(&layer, &c.Contents); err != nil {
		return t, t.redactErrorAll(err)
	}
	if opts.Draft {
		return t, checkDraftNotStale(&layer, old.Layer(), opts.Base)
	}
	return t, t.Check(ctx)
}

func describeConfigSave(saved, old, c fleet.Config, edit store.LayerEdit) string {
	summary := summarizeChanges(old.Contents, c.Contents)
	if old.ID == "" {
		summary = ""
	}
	if old.ID != "" && old.Name != saved.Name {
		summary = fmt.Sprintf("renamed from %s %s", old.Name, summary)
	}
	return describeSave(saved.Name, edit, saved.Layer(), summary)
}

// DeleteConfig deletes an unused config. Its revisions are kept.
func (ls *Layers) DeleteConfig(ctx context.Context, actor, ref string) error {
	return ls.save(ctx, func(snap *snapshot) (*PendingWrite, error) {
		layer, err := ls.resolveLayer(ctx, snap, LayerRef{Scope: fleet.ScopeConfig, Owner: ref})
		if err != nil {
			return nil, err
		}
		users, err := ls.serversUsing(ctx, snap, layer)
		if err != nil {
			return nil, err
		}
		if len(users) > 0 {
			return nil, fleet.Errorf(fleet.Refused, "config %s is used by %d servers, including %s", layer.name, len(users), users[0].Name).
				WithHint("assign them another config first: %s", fleet.Command("server assign", users[0].Ref(), "--config", fleet.NamePlaceholder))
		}
		return &PendingWrite{Action: "delete config " + layer.name, Write: func(e *store.Edit) error {
			if err := e.RemoveConfig(ctx, layer.id); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "config.delete", "config", layer.id, "deleted "+layer.name)
		}}, nil
	})
}

// serversUsing returns the servers that use a layer, including draft assignments.
func (ls *Layers) serversUsing(ctx context.Context, snap *snapshot, layer resolvedLayer) ([]fleet.Server, error) {
	all, err := ls.Store.Servers(ctx, store.ServerFilter{ClusterID: layer.cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	var users []fleet.Server
	for _, s := range all {
		if c, ok := snap.cluster(s.Assignment.ClusterID); ok && layer.appliesTo(&s, &c) {
			users = append(users, s)
		}
	}
	return users, nil
}

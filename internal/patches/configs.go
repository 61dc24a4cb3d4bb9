package patches

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SaveConfig keeps a new config (no ID) or changes one that still is of c.Revision. It is refused if it would break a
// server that uses it, or could work for none.
func (ls *Layers) SaveConfig(ctx context.Context, actor string, c fleet.Config) (fleet.Config, error) {
	return ls.SaveConfigAs(ctx, actor, c, Save{Base: c.Revision})
}

// SaveConfigAs is SaveConfig with a reason, or as a draft: a new config is empty then until the draft is published.
func (ls *Layers) SaveConfigAs(ctx context.Context, actor string, c fleet.Config, how Save) (saved fleet.Config, err error) {
	verb := "config.update"
	if c.ID == "" {
		verb, c.ID = "config.create", fleet.NewID()
	}
	save := func(now *snapshot, how Save) (*Checked, error) {
		old, known := now.Configs[c.ID]
		if !known && verb == "config.update" {
			return nil, fleet.Errorf(fleet.NotFound, "no config %q", c.ID).WithHint("`%s` shows all", fleet.Command("config list", ""))
		}
		how.Base = wholeBase(how.Base, old.Layer())
		c := c
		c.Revision = how.Base
		now.unhide(&c.Contents, old.Contents)
		if how.Modernise {
			of, contents := configTarget(c), c.Contents.Clone()
			if err := ls.rewriteNew(ctx, now, &of, old.Contents, &contents); err != nil {
				return nil, err
			}
			c.Contents = contents
		}
		t, err := ls.tryConfig(ctx, now, c, old, how)
		if err != nil {
			return nil, err
		}
		edit := store.LayerEdit{Verb: store.VerbSave, Actor: actor, Why: t.HideText(how.Why)}
		if how.Draft {
			edit.Verb = store.VerbDraft
		}
		return &Checked{Doing: "save config " + c.Name, Write: func(e *store.Edit) (err error) {
			write := e.UpdateConfig
			if !known {
				write = e.CreateConfig
			}
			if saved, err = write(ctx, c, edit); err != nil {
				return err
			}
			return e.Audit(ctx, actor, verb, "config", c.ID, describeConfig(saved, old, c, edit))
		}}, nil
	}
	err = ls.save(ctx, func(now *snapshot) (*Checked, error) { return save(now, how) })

	return saved, ls.wayOn(ctx, err, how, func(how Save) error {
		now, _, err := ls.Renderer.now(ctx)
		if err == nil {
			_, err = save(now, how)
		}
		return err
	})
}

// tryConfig checks a config that is to be saved.
func (ls *Layers) tryConfig(ctx context.Context, now *snapshot, c, old fleet.Config, how Save) (*Trial, error) {
	if err := fleet.CheckName("config", c.Name); err != nil {
		return nil, err
	}
	t, of := ls.try(now, "config "+c.Name), configTarget(c)
	if old.ID != "" {
		of = configTarget(old)
	}
	t.nextInstall = how.NextInstall
	t.setLayer(of, c.Contents)
	if err := t.touch(ctx); err != nil {
		return t, err
	}
	if err := checkContents(&of, &c.Contents); err != nil {
		return t, t.hideAll(err)
	}
	if how.Draft {
		return t, mayRedraft(&of, old.Layer(), how.Base)
	}
	return t, t.Check(ctx)
}

func describeConfig(saved, old, c fleet.Config, edit store.LayerEdit) string {
	what := changesOf(old.Contents, c.Contents)
	if old.ID == "" {
		what = ""
	}
	if old.ID != "" && old.Name != saved.Name {
		what = fmt.Sprintf("renamed from %s %s", old.Name, what)
	}
	return describeSave(saved.Name, edit, saved.Layer(), what)
}

// DeleteConfig forgets a config that nobody uses. Its revisions are kept.
func (ls *Layers) DeleteConfig(ctx context.Context, actor, ref string) error {
	return ls.save(ctx, func(now *snapshot) (*Checked, error) {
		of, err := ls.find(ctx, now, LayerRef{Scope: fleet.ScopeConfig, Owner: ref})
		if err != nil {
			return nil, err
		}
		users, err := ls.usersOf(ctx, now, of)
		if err != nil {
			return nil, err
		}
		if len(users) > 0 {
			return nil, fleet.Errorf(fleet.Refused, "config %s is used by %d servers, %s among them", of.name, len(users), users[0].Name).
				WithHint("give them another one first: %s", fleet.Command("server assign", users[0].Name, "--config", fleet.NamePlaceholder))
		}
		return &Checked{Doing: "delete config " + of.name, Write: func(e *store.Edit) error {
			if err := e.RemoveConfig(ctx, of.id); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "config.delete", "config", of.id, "deleted "+of.name)
		}}, nil
	})
}

// usersOf lists the servers that a layer is a part of, drafts of assignments too.
func (ls *Layers) usersOf(ctx context.Context, now *snapshot, of target) ([]fleet.Server, error) {
	all, err := ls.Store.Servers(ctx, store.ServerFilter{ClusterID: of.cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	var users []fleet.Server
	for _, s := range all {
		if c, ok := now.cluster(s.Assignment.ClusterID); ok && of.holds(&s, &c) {
			users = append(users, s)
		}
	}
	return users, nil
}

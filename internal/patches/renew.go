package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// An upgraded cluster keeps the form of its machine configs, so almost every patch stays as it is. A few are refused by a later Talos. These are
// brought up to date before the upgrade, so that the Talos before takes them, too: a node has them before its upgrade, after it and after a rollback,
// and so have the other nodes that share them, whenever they are upgraded.

// Renewal is a patch that a later Talos refuses, and what takes its place.
type Renewal struct {
	Layer   LayerRef // by name
	Patch   string
	Was, Is string // without secrets. Is "": nothing is left of it

	was, is string // as they are saved
}

// Renew rewrites the patches for which a later Talos refuses the machine config of a server. Nothing is saved. It fails where that does not help, or
// another server with such a patch would not take it.
func (ls *Layers) Renew(ctx context.Context, s fleet.Server, to string) (all []Renewal, err error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return nil, err
	}
	t := ls.try(now, "bringing patches up to date for Talos "+to)
	s.TalosVersion = to
	for {
		refusal := t.refuses(ctx, s)
		if refusal == nil {
			break
		}
		r, err := t.renew(ctx, to, refusal)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		return nil, nil
	}
	if err := t.touch(ctx); err != nil {
		return nil, err
	}
	return all, t.Check(ctx)
}

// refuses says why no machine config can be made for a server.
func (t *Trial) refuses(ctx context.Context, s fleet.Server) error {
	made, err := t.after.compose(s)
	if err == nil {
		_, err = t.after.render(ctx, t.by.Renderer, made.Input)
	}
	return err
}

// renew rewrites the patch that is to blame for a refusal. If there is none, or no other form of it, that is the refusal.
func (t *Trial) renew(ctx context.Context, to string, refusal error) (r Renewal, err error) {
	places := fleet.LocationsOf(refusal)
	i := slices.IndexFunc(places, func(p fleet.PatchLocation) bool { return p.Patch != "" && p.Layer.Owner != "" })
	if i < 0 {
		return r, t.hideAll(refusal)
	}
	r.Layer, r.Patch = places[i].Layer, places[i].Patch
	of, err := t.by.find(ctx, t.before, r.Layer)
	if err != nil {
		return r, err
	}
	c := t.after.contents(of.scope, of.owner).Clone()
	r.was = c.PatchText(r.Patch)
	text, changes, err := modernise.RewriteForUpgrade(r.was, to)
	if err != nil || len(changes) == 0 {
		return r, t.hideAll(refusal)
	}

	r.is = text
	hidden := t.before.layerRedactor(of, c)
	r.Was, r.Is = redact.Text(hidden, r.was), redact.Text(hidden, r.is)
	r.put(&c)
	t.setLayer(of, c)
	return r, nil
}

// put takes the renewal over, unless that is done, or somebody has changed the patch.
func (r *Renewal) put(c *fleet.Contents) {
	i := c.PatchIndex(r.Patch)
	switch {
	case i < 0 || c.Patches[i].Text != r.was:
	case blank(r.is):
		c.Patches = slices.Delete(slices.Clone(c.Patches), i, i+1)
	default:
		c.Patches = slices.Clone(c.Patches)
		c.Patches[i].Text = r.is
	}
}

// SaveRenewed saves what Renew has made.
func (ls *Layers) SaveRenewed(ctx context.Context, actor string, all []Renewal, why string) error {
	for _, r := range all {
		_, err := ls.EditLayer(ctx, actor, r.Layer, Save{Why: why}, func(c *fleet.Contents) error {
			r.put(c)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

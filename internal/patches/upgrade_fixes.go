package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// An upgraded cluster keeps the form of its machine configs, so most patches stay unchanged. A newer Talos rejects a few. These
// are fixed before the upgrade, in a way that the older Talos also accepts. They therefore work before and after the upgrade,
// after a rollback, and on other nodes that share them.

// UpgradeFix replaces a patch that a newer Talos rejects.
type UpgradeFix struct {
	Layer    LayerRef // by name
	Patch    string
	Old, New string // redacted; New is empty if nothing remains

	oldText, newText string // unredacted, for saving
}

// PrepareUpgradeFixes rewrites the patches that make a newer Talos reject a server's machine config, without saving them. It
// fails if that does not help, or if another server that shares a patch would break.
func (ls *Layers) PrepareUpgradeFixes(ctx context.Context, s fleet.Server, talosVersion string) (all []UpgradeFix, err error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	t := ls.newTrial(snap, "bringing patches up to date for Talos "+talosVersion)
	s.TalosVersion = talosVersion
	for {
		refusal := t.renderError(ctx, s)
		if refusal == nil {
			break
		}
		r, err := t.fixPatch(ctx, talosVersion, refusal)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		return nil, nil
	}
	if err := t.addAffectedServers(ctx); err != nil {
		return nil, err
	}
	return all, t.Check(ctx)
}

// renderError returns the error from rendering a server's config, or nil.
func (t *Trial) renderError(ctx context.Context, s fleet.Server) error {
	made, err := t.after.collectInput(s)
	if err == nil {
		_, err = t.after.render(ctx, t.owner.Renderer, made.Input)
	}
	return err
}

// fixPatch rewrites the patch that causes refusal. It returns refusal if no patch causes it or the patch has no other form.
func (t *Trial) fixPatch(ctx context.Context, to string, refusal error) (r UpgradeFix, err error) {
	places := fleet.LocationsOf(refusal)
	i := slices.IndexFunc(places, func(p fleet.PatchLocation) bool { return p.Patch != "" && p.Layer.Owner != "" })
	if i < 0 {
		return r, t.redactErrorAll(refusal)
	}
	r.Layer, r.Patch = places[i].Layer, places[i].Patch
	layer, err := t.owner.resolveLayer(ctx, t.before, r.Layer)
	if err != nil {
		return r, err
	}
	c := t.after.contents(layer.scope, layer.owner).Clone()
	r.oldText = c.PatchText(r.Patch)
	text, changes, err := modernise.RewriteForUpgrade(r.oldText, to)
	if err != nil || len(changes) == 0 {
		return r, t.redactErrorAll(refusal)
	}

	r.newText = text
	redactor := t.before.layerRedactor(layer, c)
	r.Old, r.New = redact.Text(redactor, r.oldText), redact.Text(redactor, r.newText)
	r.applyTo(&c)
	t.stageLayer(layer, c)
	return r, nil
}

// applyTo applies the fix, unless it is already applied or the patch has changed.
func (f *UpgradeFix) applyTo(c *fleet.Contents) {
	i := c.PatchIndex(f.Patch)
	switch {
	case i < 0 || c.Patches[i].Text != f.oldText:
	case isBlank(f.newText):
		c.Patches = slices.Delete(slices.Clone(c.Patches), i, i+1)
	default:
		c.Patches = slices.Clone(c.Patches)
		c.Patches[i].Text = f.newText
	}
}

// SaveUpgradeFixes saves the result of PrepareUpgradeFixes.
func (ls *Layers) SaveUpgradeFixes(ctx context.Context, actor string, all []UpgradeFix, reason string) error {
	for _, r := range all {
		_, err := ls.EditLayer(ctx, actor, r.Layer, SaveOptions{Reason: reason}, func(c *fleet.Contents) error {
			r.applyTo(c)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

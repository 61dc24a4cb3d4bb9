package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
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
	t := ls.newTrial(snap, "migrating patches to Talos "+talosVersion)
	s.TalosVersion = talosVersion
	for {
		refusal := t.renderError(ctx, s)
		if refusal == nil {
			break
		}
		fix, err := t.fixPatch(ctx, talosVersion, refusal)
		if err != nil {
			return nil, err
		}
		all = append(all, fix)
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
	cfg, err := t.after.collectInput(s)
	if err == nil {
		_, err = t.after.render(ctx, t.owner.Renderer, cfg.Input)
	}
	return err
}

// fixPatch rewrites the patch that causes refusal. It returns refusal if no patch causes it or the patch has no other form.
func (t *Trial) fixPatch(ctx context.Context, talosVersion string, refusal error) (fix UpgradeFix, err error) {
	locations := fleet.LocationsOf(refusal)
	i := slices.IndexFunc(locations, func(p fleet.PatchLocation) bool { return p.Patch != "" && p.Layer.Owner != "" })
	if i < 0 {
		return fix, t.redactErrorAll(refusal)
	}
	fix.Layer, fix.Patch = locations[i].Layer, locations[i].Patch
	layer, err := t.owner.resolveLayer(ctx, t.before, fix.Layer)
	if err != nil {
		return fix, err
	}
	c := t.after.contents(layer.scope, layer.owner).Clone()
	fix.oldText = c.PatchText(fix.Patch)
	text, changes, err := modernise.RewriteForUpgrade(fix.oldText, talosVersion)
	if err != nil || len(changes) == 0 {
		return fix, t.redactErrorAll(refusal)
	}

	fix.newText = text
	redactor := t.before.layerRedactor(layer, c)
	fix.Old, fix.New = redact.Text(redactor, fix.oldText), redact.Text(redactor, fix.newText)
	fix.applyTo(&c)
	t.stageLayer(layer, c)
	return fix, nil
}

// applyTo applies the fix, unless it is already applied or the patch has changed.
func (f *UpgradeFix) applyTo(c *fleet.Contents) {
	i := c.PatchIndex(f.Patch)
	switch {
	case i < 0 || c.Patches[i].Text != f.oldText:
	case modernise.IsBlank(f.newText):
		c.Patches = slices.Delete(slices.Clone(c.Patches), i, i+1)
	default:
		c.Patches = slices.Clone(c.Patches)
		c.Patches[i].Text = f.newText
	}
}

// SaveUpgradeFixes saves the result of PrepareUpgradeFixes.
func (ls *Layers) SaveUpgradeFixes(ctx context.Context, actor string, fixes []UpgradeFix, reason string) error {
	for _, fix := range fixes {
		_, err := ls.EditLayer(ctx, actor, fix.Layer, SaveOptions{Reason: reason}, func(c *fleet.Contents) error {
			fix.applyTo(c)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

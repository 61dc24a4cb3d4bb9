package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// Hide takes the secrets out of contents of layers, for people who only look: texts keep their lines and comments.
// It says of which something was taken. A patch or variable that is saved as it was shown stays as it is: see unhide.
func (ls *Layers) Hide(ctx context.Context, all ...*fleet.Contents) ([]bool, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return nil, err
	}
	return now.hide(all...), nil
}

func (n *snapshot) hide(all ...*fleet.Contents) []bool { return n.known().Hide(n.bundles, all...) }

// unhide gives patches and variables that somebody hands back as they were shown, their secrets again. What was changed
// is left for redact.CheckShown to refuse: nobody can tell which secret belongs where in it. New texts are read as people bring them.
func (n *snapshot) unhide(c *fleet.Contents, was ...fleet.Contents) {
	readPatches(c, was...)
	if redact.CheckShown(fleet.LayerRef{}, c) == nil {
		return
	}
	*c = c.Clone()
	for _, old := range was {
		shown := old.Clone()
		n.hide(&shown)
		for i := range c.Patches {
			p := &c.Patches[i]
			if j := shown.PatchIndex(p.Name); j >= 0 && shown.Patches[j].Text == p.Text {
				p.Text = old.Patches[j].Text
			}
		}
		for name, value := range c.Variables {
			if before, ok := shown.Variables[name]; ok && before == value {
				c.Variables[name] = old.Variables[name]
			}
		}
	}
}

// readPatches takes new patches out of what editors and other tools have around them.
func readPatches(c *fleet.Contents, was ...fleet.Contents) {
	copied := false
	for i, p := range c.Patches {
		if slices.ContainsFunc(was, func(old fleet.Contents) bool { return old.PatchText(p.Name) == p.Text }) {
			continue
		}
		text := string(incoming.ExtractConfig([]byte(p.Text)))
		if text == p.Text {
			continue
		}
		if !copied {
			*c, copied = c.Clone(), true
		}
		c.Patches[i].Text = text
	}
}

// Show takes the secrets out of contents of a layer, as Hide does, or leaves them for somebody who asked for them. Then
// it is noted in the events, before they are handed out, if there are any.
func (ls *Layers) Show(ctx context.Context, actor string, ref LayerRef, secrets bool, all ...*fleet.Contents) ([]bool, error) {
	if !secrets {
		return ls.Hide(ctx, all...)
	}
	shown := make([]*fleet.Contents, len(all))
	for i, c := range all {
		copied := c.Clone()
		shown[i] = &copied
	}
	held, err := ls.Hide(ctx, shown...)
	if err != nil || !slices.Contains(held, true) {
		return held, err
	}
	_, of, err := ls.locate(ctx, ref)
	if err != nil {
		return nil, err
	}
	return make([]bool, len(all)), ls.Store.Audit(ctx, actor, of.subject+".patches.secrets", of.subject, of.id, "patches of "+of.what+" shown with secrets")
}

// bundleRedactor knows the secrets of all clusters.
func (n *snapshot) bundleRedactor() *diff.Redactor {
	k := n.known()
	for _, c := range n.Clusters {
		k.Bundle(c.Secrets, c.AcceptedSecrets)
	}
	return k.Redactor()
}

package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// RedactContents removes secrets from layer contents in place, preserving lines and comments. It reports for each whether anything was
// removed. Saving a redacted patch or variable unchanged keeps its secrets; see restoreSecrets.
func (ls *Layers) RedactContents(ctx context.Context, contents ...*fleet.Contents) ([]bool, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snap.redactContents(contents...), nil
}

func (snap *snapshot) redactContents(all ...*fleet.Contents) []bool {
	return snap.newSecretSet().RedactContents(snap.clusterRedactor, all...)
}

// restoreSecrets restores the secrets of patches and variables that come back exactly as they were displayed. It leaves edited
// texts for redact.CheckNoPlaceholders to reject, because the secrets cannot be placed in them. It also unwraps new patch texts.
func (snap *snapshot) restoreSecrets(c *fleet.Contents, previous ...fleet.Contents) {
	unwrapNewPatches(c, previous...)
	if redact.CheckNoPlaceholders(fleet.LayerRef{}, c) == nil {
		return
	}
	*c = c.Clone()
	for _, old := range previous {
		redacted := old.Clone()
		snap.redactContents(&redacted)
		for i := range c.Patches {
			p := &c.Patches[i]
			if j := redacted.PatchIndex(p.Name); j >= 0 && redacted.Patches[j].Text == p.Text {
				p.Text = old.Patches[j].Text
			}
		}
		for name, value := range c.Variables {
			if before, ok := redacted.Variables[name]; ok && before == value {
				c.Variables[name] = old.Variables[name]
			}
		}
	}
}

// unwrapNewPatches extracts new patches from the wrappers that editors and other tools add.
func unwrapNewPatches(c *fleet.Contents, previous ...fleet.Contents) {
	copied := false
	for i, p := range c.Patches {
		if slices.ContainsFunc(previous, func(old fleet.Contents) bool { return old.PatchText(p.Name) == p.Text }) {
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

// RedactOrAudit works like RedactContents, unless showSecrets is set. In that case it leaves the contents unchanged, and records
// an event if they have any secrets, which needs the right to read secrets.
func (ls *Layers) RedactOrAudit(ctx context.Context, actor string, ref LayerRef, showSecrets bool, all ...*fleet.Contents) ([]bool, error) {
	if !showSecrets {
		return ls.RedactContents(ctx, all...)
	}
	redacted := make([]*fleet.Contents, len(all))
	for i, c := range all {
		copied := c.Clone()
		redacted[i] = &copied
	}
	hadSecrets, err := ls.RedactContents(ctx, redacted...)
	if err != nil || !slices.Contains(hadSecrets, true) {
		return hadSecrets, err
	}
	_, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	if err := ls.checkLevel(ctx, layer, rights.Level{Role: rights.Reader, Secrets: true}); err != nil {
		return nil, err
	}
	return make([]bool, len(all)), ls.Store.Audit(ctx, actor, layer.eventSubject+".patches.secrets", layer.eventSubject, layer.id, "patches of "+layer.title+" shown with secrets")
}

// newClusterRedactor returns a redactor for the secrets bundles of all clusters.
func (snap *snapshot) newClusterRedactor() *diff.Redactor {
	secrets := snap.newSecretSet()
	for _, c := range snap.whole.Clusters {
		secrets.AddBundles(c.Secrets, c.AcceptedSecrets)
	}
	return secrets.Redactor()
}

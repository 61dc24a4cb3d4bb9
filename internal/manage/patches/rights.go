package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// A patch can add a certificate authority or a static pod, so who publishes one owns the cluster. Operators only write drafts.

// CheckMayPublish returns an error unless the caller may put a change of a layer into effect.
func (ls *Layers) CheckMayPublish(ctx context.Context, ref LayerRef) error {
	_, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return err
	}
	return ls.checkLevel(ctx, layer, rights.Level{Role: rights.Administrator})
}

// checkMayWrite returns an error unless the caller may save a layer, or its draft.
func (ls *Layers) checkMayWrite(ctx context.Context, layer resolvedLayer, draft bool) error {
	if draft {
		return ls.checkLevel(ctx, layer, rights.Level{Role: rights.Operator})
	}
	err := ls.checkLevel(ctx, layer, rights.Level{Role: rights.Administrator})
	if fleet.KindOf(err) == fleet.Forbidden {
		return fleet.Errorf(fleet.Forbidden, "publish the patches of %s: %w", layer.title, err).
			WithHint("%s. An operator can save it as a draft", fleet.HintOf(err))
	}
	return err
}

// checkLevel returns an error unless the caller has a level in every cluster that uses the layer.
func (ls *Layers) checkLevel(ctx context.Context, layer resolvedLayer, need rights.Level) error {
	if rights.May(ctx, need, rights.Everywhere) {
		return nil
	}
	if layer.scope != fleet.ScopeConfig {
		return rights.Check(ctx, need, layer.cluster.ID)
	}
	clusterIDs, err := ls.Store.ClustersOfConfig(ctx, layer.id)
	if err != nil {
		return err
	}
	return rights.Check(ctx, need, clusterIDs...)
}

// checkSecretUse refuses a new or changed patch that takes a secret to another field, unless the caller could get the secret
// anyway. Redaction finds whole secrets, but the errors of Talos quote parts of a value.
func (t *Trial) checkSecretUse(ctx context.Context) error {
	if rights.May(ctx, rights.Level{Role: rights.Administrator}, rights.Everywhere) {
		return nil
	}
	for _, layer := range t.layers {
		if layer.cluster.ID != "" && rights.May(ctx, rights.Level{Role: rights.Administrator}, layer.cluster.ID) {
			continue
		}
		saved := t.before.Layer(layer.scope, layer.owner)
		draft, _ := t.before.ContentsOf(saved.Draft)
		for _, p := range t.after.contents(layer.scope, layer.owner).Patches {
			if p.Text == saved.PatchText(p.Name) || p.Text == draft.PatchText(p.Name) {
				continue
			}
			if variables, copies := machineconfig.References(p.Text); !copies && !slices.ContainsFunc(variables, t.before.isSecretVariable) {
				continue
			}
			if err := t.owner.checkLevel(ctx, layer, rights.Level{Role: rights.Reader, Secrets: true}); err != nil {
				return fleet.Errorf(fleet.KindOf(err), "patch %s uses a secret variable, or copies a value: %w", p.Name, err).WithHint("%s", fleet.HintOf(err))
			}
		}
	}
	return nil
}

// isSecretVariable reports whether any layer has a secret in a variable of this name.
func (snap *snapshot) isSecretVariable(name string) bool {
	return slices.ContainsFunc(snap.allContents(), func(c fleet.Contents) bool {
		value, set := c.Variables[name]
		return set && snap.redactContents(&fleet.Contents{Variables: map[string]string{name: value}})[0]
	})
}

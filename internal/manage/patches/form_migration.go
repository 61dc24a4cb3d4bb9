package patches

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/store"
)

// An upgraded cluster keeps the form of its machine configs. When it moves to a newer form, some patches must change at the same
// moment, because each form rejects what the other requires.

// stageClusterChange stages a new cluster record. If it has a newer form, the cluster's patches are migrated too.
func (t *Trial) stageClusterChange(ctx context.Context, c fleet.Cluster) error {
	t.stageClusterRecord(c)
	previous := t.before.Clusters[c.ID]
	if previous.TalosVersion != c.TalosVersion || !fleet.IsNewerMinor(c.ConfigFormVersion(), previous.ConfigFormVersion()) {
		return nil
	}
	layers, err := t.clusterLayers(ctx, c)
	for _, layer := range layers {
		if err := t.migrateLayer(ctx, layer, c); err != nil {
			return err
		}
	}
	return err
}

// clusterLayers returns all layers that a cluster's servers use.
func (t *Trial) clusterLayers(ctx context.Context, c fleet.Cluster) (all []resolvedLayer, err error) {
	servers, err := t.owner.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	refs := []LayerRef{
		{Scope: fleet.ScopeCluster, Owner: c.ID},
		{Scope: fleet.ScopeRole, Owner: c.ID, Role: fleet.ControlPlane},
		{Scope: fleet.ScopeRole, Owner: c.ID, Role: fleet.Worker},
		{Scope: fleet.ScopeConfig, Owner: c.ConfigID},
	}
	for _, s := range servers {
		refs = append(refs, LayerRef{Scope: fleet.ScopeConfig, Owner: s.Assignment.ConfigID}, LayerRef{Scope: fleet.ScopeServer, Owner: s.ID})
	}
	for i, ref := range refs {
		if ref.Owner == "" || slices.Contains(refs[:i], ref) {
			continue
		}
		layer, err := t.owner.resolveLayer(ctx, t.before, ref)
		if err != nil {
			return nil, err
		}
		all = append(all, layer)
	}
	return all, nil
}

// migrateLayer rewrites the patches of a layer that the cluster's new form rejects. A patch stays unchanged if no rewrite is
// proven equivalent. Users can save its new form only as a draft, so a draft that changes such a patch is published together
// with the form.
func (t *Trial) migrateLayer(ctx context.Context, target resolvedLayer, c fleet.Cluster) error {
	servers, err := t.owner.serversUsing(ctx, t.before, target)
	if err != nil {
		return err
	}
	layer := t.before.Layer(target.scope, target.owner)
	migrated := t.rewriteLayer(target, layer.Contents, servers, c.ConfigFormVersion())

	if len(migrated.unmigrated) > 0 && layer.Draft != "" && layer.DraftBase == layer.Revision {
		draft, err := t.owner.Store.RevisionContents(ctx, layer.Draft)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(migrated.unmigrated, func(k unmigratedPatch) bool { return draft.PatchText(k.patch.Name) != k.patch.Text }); i >= 0 {
			drafted := migrated.unmigrated[i].patch
			migrated = t.rewriteLayer(target, draft, servers, c.ConfigFormVersion())
			migrated.changed, migrated.verb = append(migrated.changed, drafted), store.VerbPublish
		}
	}

	if len(migrated.changed) > 0 {
		if err := t.checkOldFormNotNeeded(target, migrated.changed[0], servers, c); err != nil {
			return err
		}
		t.stageLayer(target, migrated.contents)
	}
	t.migrated = append(t.migrated, migrated)
	return nil
}

// migratedLayer is a layer converted to a cluster's new form.
type migratedLayer struct {
	layer      resolvedLayer
	form       string
	contents   fleet.Contents
	verb       string        // the store verb for saving it
	changed    []fleet.Patch // the rewritten patches in their old form
	unmigrated []unmigratedPatch
}

// unmigratedPatch is a patch that stays unchanged, with its unproven rewrite.
type unmigratedPatch struct {
	patch  fleet.Patch
	result *modernise.Result
}

func (t *Trial) rewriteLayer(layer resolvedLayer, contents fleet.Contents, servers []fleet.Server, form string) migratedLayer {
	migrated := migratedLayer{layer: layer, form: form, contents: contents.Clone(), verb: store.VerbSave}
	for i := 0; i < len(migrated.contents.Patches); i++ {
		p := migrated.contents.Patches[i]
		result, err := modernisePatch(t.before, &layer, p, servers, form, false)
		switch {
		case p.Off || err != nil:
		case !isSafeRewrite(result):
			redactResult(t.before.layerRedactor(layer, contents), result)
			migrated.unmigrated = append(migrated.unmigrated, unmigratedPatch{p, result})
		case result.Changed:
			migrated.changed = append(migrated.changed, p)
			i += len(replaceWithRewritten(&migrated.contents, i, layer.scope, result)) - 1
		}
	}
	return migrated
}

// explainUnmigrated replaces an error about a patch that kept its old form with the reason why it was not migrated. The original
// error lists every legacy field, although most could be rewritten.
func (t *Trial) explainUnmigrated(err error) error {
	for _, r := range t.migrated {
		for _, k := range r.unmigrated {
			if slices.ContainsFunc(fleet.LocationsOf(err), func(p fleet.PatchLocation) bool { return p.Layer == r.layer.ref() && p.Patch == k.patch.Name }) {
				return cmp.Or(k.toError(r.layer.ref(), r.form), err)
			}
		}
	}
	return err
}

// toError explains why the patch was not rewritten and how to proceed. It returns nil if the rewrite gives no reason.
func (p unmigratedPatch) toError(layer LayerRef, form string) error {
	var locations []fleet.PatchLocation
	var reasons []string
	add := func(line int, path, reason string) {
		p := fleet.PatchLocation{Layer: layer, Patch: p.patch.Name, Line: line, Path: path, Reason: reason}
		locations, reasons = append(locations, p), append(reasons, p.String()+": "+p.Message())
	}
	for _, n := range p.result.Notes {
		if n.Kind != modernise.Hint {
			add(n.Line, n.Path, n.Text)
		}
	}
	if differences := p.result.Proof.Differences; len(locations) == 0 && len(differences) > 0 {
		d := differences[0]
		add(0, d.Path, strings.TrimSpace(fmt.Sprintf("the migrated patch has a different effect: %s -> %s %s", cmp.Or(d.Old, "none"), cmp.Or(d.New, "none"), d.Reason)))
	}
	if len(locations) == 0 {
		return nil
	}

	err := fleet.Errorf(fleet.Invalid, "%s", strings.Join(reasons, "; ")).WithLocations(locations...)
	if !p.result.Changed || p.result.Proof.Verdict == modernise.Refused {
		return err.WithHint("migrate the patch manually and save it as a draft: talos-manager patch update %s %s @FILE --draft; "+
			"then change the config version again, which publishes the draft", layer.Name(), p.patch.Name)
	}
	return err.WithHint("the rest can be migrated. Review the result and save it as a draft: talos-manager patch migrate %s %s --talos-version %s --draft; "+
		"then change the config version again, which publishes the draft", layer.Name(), p.patch.Name, form)
}

// isSafeRewrite reports whether a rewritten patch can replace the old one without review.
func isSafeRewrite(result *modernise.Result) bool {
	return (result.Proof.Verdict == modernise.Equal || result.Proof.Verdict == modernise.EqualOlder) && len(result.Schematic.Extensions)+len(result.Schematic.KernelArguments) == 0
}

// checkOldFormNotNeeded rejects migrating a patch that another cluster still needs in the old form.
func (t *Trial) checkOldFormNotNeeded(layer resolvedLayer, p fleet.Patch, servers []fleet.Server, c fleet.Cluster) error {
	for _, s := range servers {
		if other, _ := t.before.cluster(s.Assignment.ClusterID); other.ID != c.ID && fleet.IsNewerMinor(c.ConfigFormVersion(), other.ConfigFormVersion()) {
			return fleet.Errorf(fleet.Refused, "%s, patch %q: cluster %s requires config version %s, but %s requires %s", layer.title, p.Name, other.Name, other.ConfigFormVersion(), c.Name, c.ConfigFormVersion()).
				WithHint("first assign a separate config to the servers of one cluster")
		}
	}
	return nil
}

// WriteMigratedLayers saves the patches that were rewritten for a cluster's new form.
func (t *Trial) WriteMigratedLayers(ctx context.Context, e *store.Edit, actor, reason string) error {
	for _, r := range t.migrated {
		if len(r.changed) == 0 {
			continue
		}
		if err := t.writeLayer(ctx, e, r.layer, store.LayerEdit{Verb: r.verb, Actor: actor, Reason: reason}); err != nil {
			return err
		}
	}
	return nil
}

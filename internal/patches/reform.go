package patches

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/store"
)

// An upgraded cluster keeps the form of its machine configs. With a later one, some patches have to change at the same moment: each form refuses what
// the other one wants.

// changeCluster is a change of a cluster's record. If that gets a later form, so do its patches.
func (t *Trial) changeCluster(ctx context.Context, c fleet.Cluster) error {
	t.setCluster(c)
	was := t.before.Clusters[c.ID]
	if was.TalosVersion != c.TalosVersion || !machineconfig.IsNewerMinor(c.ConfigFormVersion(), was.ConfigFormVersion()) {
		return nil
	}
	layers, err := t.layersIn(ctx, c)
	for _, of := range layers {
		if err := t.reform(ctx, of, c); err != nil {
			return err
		}
	}
	return err
}

// layersIn are all layers that the servers of a cluster have.
func (t *Trial) layersIn(ctx context.Context, c fleet.Cluster) (all []target, err error) {
	servers, err := t.by.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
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
		of, err := t.by.find(ctx, t.before, ref)
		if err != nil {
			return nil, err
		}
		all = append(all, of)
	}
	return all, nil
}

// reform rewrites the patches of a layer that the new form of a cluster's machine configs refuses. A patch stays if no other form is proven
// to mean the same. A person can save its new form as a draft only, so a draft that changes such a patch is published with the form.
func (t *Trial) reform(ctx context.Context, of target, c fleet.Cluster) error {
	servers, err := t.by.usersOf(ctx, t.before, of)
	if err != nil {
		return err
	}
	layer := t.before.Layer(of.scope, of.owner)
	r := t.rewriteLayer(of, layer.Contents, servers, c.ConfigFormVersion())

	if len(r.kept) > 0 && layer.Draft != "" && layer.DraftBase == layer.Revision {
		draft, err := t.by.Store.Contents(ctx, layer.Draft)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(r.kept, func(k keptPatch) bool { return draft.PatchText(k.patch.Name) != k.patch.Text }); i >= 0 {
			drafted := r.kept[i].patch
			r = t.rewriteLayer(of, draft, servers, c.ConfigFormVersion())
			r.changed, r.verb = append(r.changed, drafted), store.VerbPublish
		}
	}

	if len(r.changed) > 0 {
		if err := t.keepsForm(of, r.changed[0], servers, c); err != nil {
			return err
		}
		t.setLayer(of, r.contents)
	}
	t.reformed = append(t.reformed, r)
	return nil
}

// reformedLayer is a layer in the new form of a cluster.
type reformedLayer struct {
	of       target
	form     string
	contents fleet.Contents
	verb     string        // of its save
	changed  []fleet.Patch // as they were
	kept     []keptPatch
}

// keptPatch is a patch that stays as it is, and the rewriting that was not proven.
type keptPatch struct {
	patch fleet.Patch
	made  *modernise.Result
}

func (t *Trial) rewriteLayer(of target, contents fleet.Contents, servers []fleet.Server, form string) reformedLayer {
	r := reformedLayer{of: of, form: form, contents: contents.Clone(), verb: store.VerbSave}
	for i := 0; i < len(r.contents.Patches); i++ {
		p := r.contents.Patches[i]
		made, err := rewrite(t.before, &of, p, servers, form, false)
		switch {
		case p.Off || err != nil:
		case !proven(made):
			hideResult(t.before.layerRedactor(of, contents), made)
			r.kept = append(r.kept, keptPatch{p, made})
		case made.Changed:
			r.changed = append(r.changed, p)
			i += len(replaced(&r.contents, i, of.scope, made)) - 1
		}
	}
	return r
}

// explainKept replaces an error about a patch that kept its old form with the reason why it did. The error itself lists every old
// field, though most of them could be rewritten.
func (t *Trial) explainKept(err error) error {
	for _, r := range t.reformed {
		for _, k := range r.kept {
			if slices.ContainsFunc(fleet.LocationsOf(err), func(p fleet.PatchLocation) bool { return p.Layer == r.of.ref() && p.Patch == k.patch.Name }) {
				return cmp.Or(k.refusal(r.of.ref(), r.form), err)
			}
		}
	}
	return err
}

// refusal says why the patch was not rewritten, and how to go on; nil if the rewriting knows no reason.
func (k keptPatch) refusal(layer LayerRef, form string) error {
	var places []fleet.PatchLocation
	var reasons []string
	add := func(line int, path, why string) {
		p := fleet.PatchLocation{Layer: layer, Patch: k.patch.Name, Line: line, Path: path, Reason: why}
		places, reasons = append(places, p), append(reasons, p.String()+": "+p.Message())
	}
	for _, n := range k.made.Notes {
		if n.Kind != modernise.Hint {
			add(n.Line, n.Path, n.Text)
		}
	}
	if differences := k.made.Proof.Differences; len(places) == 0 && len(differences) > 0 {
		d := differences[0]
		add(0, d.Path, strings.TrimSpace(fmt.Sprintf("its new form has another effect: %s -> %s %s", cmp.Or(d.Old, "none"), cmp.Or(d.New, "none"), d.Reason)))
	}
	if len(places) == 0 {
		return nil
	}

	err := fleet.Errorf(fleet.Invalid, "%s", strings.Join(reasons, "; ")).WithLocations(places...)
	if !k.made.Changed || k.made.Proof.Verdict == modernise.Refused {
		return err.WithHint("write the patch in the new form and save it as a draft: talos-manager patch update %s %s @FILE --draft; "+
			"then change the form again, which publishes the draft", layer.Name(), k.patch.Name)
	}
	return err.WithHint("the rest can be rewritten. Read the result and save it as a draft: talos-manager patch modernise %s %s --talos-version %s --draft; "+
		"then change the form again, which publishes the draft", layer.Name(), k.patch.Name, form)
}

// proven says whether a rewritten patch can take the place of the old one without anybody looking at it.
func proven(made *modernise.Result) bool {
	return (made.Proof.Verdict == modernise.Equal || made.Proof.Verdict == modernise.EqualOlder) && len(made.Schematic.Extensions)+len(made.Schematic.KernelArguments) == 0
}

// keepsForm refuses a new form for a patch that another cluster needs in the old one.
func (t *Trial) keepsForm(of target, p fleet.Patch, servers []fleet.Server, c fleet.Cluster) error {
	for _, s := range servers {
		if other, _ := t.before.cluster(s.Assignment.ClusterID); other.ID != c.ID && machineconfig.IsNewerMinor(c.ConfigFormVersion(), other.ConfigFormVersion()) {
			return fleet.Errorf(fleet.Refused, "%s, patch %q: cluster %s needs it in the form of Talos %s, and %s in that of %s", of.what, p.Name, other.Name, other.ConfigFormVersion(), c.Name, c.ConfigFormVersion()).
				WithHint("give the servers of one of them a config of their own first")
		}
	}
	return nil
}

// WriteReformed saves the patches that a cluster's new form needs otherwise.
func (t *Trial) WriteReformed(ctx context.Context, e *store.Edit, actor, why string) error {
	for _, r := range t.reformed {
		if len(r.changed) == 0 {
			continue
		}
		of := r.of
		was, c := t.before.contents(of.scope, of.owner), t.after.contents(of.scope, of.owner)
		edit := store.LayerEdit{Scope: of.scope, OwnerID: of.owner, Contents: c, Verb: r.verb, Actor: actor, Why: why}
		saved, err := e.Layer(ctx, edit)
		if err != nil {
			return err
		}
		if err := e.Audit(ctx, actor, of.subject+".patches."+edit.Verb, of.subject, of.id, describeSave(of.what, edit, saved, changesOf(was, c))); err != nil {
			return err
		}
	}
	return nil
}

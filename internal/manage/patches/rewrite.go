package patches

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// RewriteResult describes the rewrite of a patch. It contains no secrets.
type RewriteResult struct {
	TalosVersion string
	Result       modernise.Result // with redacted texts
	Patches      []string         // names of the resulting patch and its control plane part; empty if nothing remains
	Plan         Plan
	// Schematics names the schematics of the servers that get the patch; "" is the default schematic. It is set only if part of
	// the patch moves to a schematic.
	Schematics []string
	Prepared   *PreparedEdit // the change to save; nil if there is nothing to rewrite
}

// PrepareRewrite rewrites a patch of a layer for a Talos version, without saving it. An empty version means the version of the
// clusters that use the layer.
//
// A result that is not proven equivalent can only be saved as a draft. The same goes for a result that would break a server, so
// a patch for a newer version than a cluster's stays a draft until the upgrade.
func (ls *Layers) PrepareRewrite(ctx context.Context, ref LayerRef, patch, version string, includeDeprecated bool, opts SaveOptions) (out RewriteResult, err error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return out, err
	}
	base, err := ls.contentsToEdit(ctx, snap, layer, opts)
	if err != nil {
		return out, err
	}

	i := base.PatchIndex(patch)
	if i < 0 {
		return out, patchNotFoundError(ref, patch, &base)
	}
	if out.TalosVersion, err = ls.targetVersion(ctx, snap, layer, version); err != nil {
		return out, err
	}

	servers, err := ls.serversUsing(ctx, snap, layer)
	if err != nil {
		return out, err
	}
	result, err := modernisePatch(snap, &layer, base.Patches[i], servers, out.TalosVersion, includeDeprecated)
	if err != nil {
		return out, snap.layerRedactor(layer, base).Error(fmt.Errorf("%s, patch %q: %w", layer.title, patch, err))
	}

	c := base.Clone()
	out.Patches = replaceWithRewritten(&c, i, layer.scope, result)
	out.Result = *result
	redactResultAndTexts(snap.layerRedactor(layer, base, c), &out.Result)
	parts := fleet.Customization{Extensions: result.Schematic.Extensions, KernelArgs: result.Schematic.KernelArguments}
	if parts.Extensions != nil || parts.KernelArgs != nil {
		out.Schematics = snap.schematicNames(servers, base.Patches[i])
	}

	if result.Changed {
		out.Prepared = &PreparedEdit{SchematicParts: parts, ref: ref, base: base, contents: c, refusal: checkProof(layer.title, patch, out.TalosVersion, &out.Result, opts.Draft)}
	}
	out.Plan, err = ls.Plan(ctx, Change{Layers: []LayerChange{{ref, c}}, NextInstall: opts.NextInstall}, PlanOptions{})
	return out, err
}

// modernisePatch rewrites a patch. The proof uses the variables of one of its servers.
func modernisePatch(snap *snapshot, layer *resolvedLayer, p fleet.Patch, servers []fleet.Server, version string, includeDeprecated bool) (*modernise.Result, error) {
	o := modernise.Options{Role: patchRole(layer, p), IncludeDeprecated: includeDeprecated}
	for i := range servers {
		s := &servers[i]
		if cfg, err := snap.collectInput(*s); err == nil && p.AppliesTo(s) {
			o.Variables = nonEmptyVariables(cfg.Input.Variables)
			break
		}
	}
	return modernise.Rewrite(p.Text, version, o)
}

// contentsToEdit returns the contents that an edit starts from: the draft if the edit is saved as a draft, and otherwise the published contents.
func (ls *Layers) contentsToEdit(ctx context.Context, snap *snapshot, layer resolvedLayer, opts SaveOptions) (fleet.Contents, error) {
	l := snap.Layer(layer.scope, layer.owner)
	if opts.Draft && l.Draft != "" {
		return ls.Store.RevisionContents(ctx, l.Draft)
	}
	return l.Clone(), nil
}

// targetVersion returns version if it is set, and otherwise the config form of the clusters that use the layer.
func (ls *Layers) targetVersion(ctx context.Context, snap *snapshot, layer resolvedLayer, version string) (string, error) {
	if version != "" {
		return version, nil
	}
	if layer.cluster.ID != "" {
		return layer.cluster.ConfigFormVersion(), nil
	}
	users, err := ls.serversUsing(ctx, snap, layer)
	if err != nil {
		return "", err
	}
	clusters := map[string]string{} // version by cluster name
	for _, s := range users {
		c, _ := snap.cluster(s.Assignment.ClusterID)
		clusters[c.Name] = c.ConfigFormVersion()
	}
	for _, c := range snap.Clusters {
		if layer.scope == fleet.ScopeConfig && c.ConfigID == layer.id {
			clusters[c.Name] = c.ConfigFormVersion()
		}
	}
	return commonVersion(layer.title, clusters, ls.Renderer.NewestTalos(ctx))
}

// commonVersion returns the version that all clusters share, or newest if there are no clusters.
func commonVersion(layerTitle string, clusters map[string]string, newest string) (string, error) {
	var versions, list []string
	for name, version := range clusters {
		list = append(list, name+" has "+version)
		if !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}
	slices.Sort(list)
	switch len(versions) {
	case 0:
		return newest, nil
	case 1:
		return versions[0], nil
	}
	return "", fleet.Errorf(fleet.Invalid, "%s is used by clusters with different Talos versions: %s", layerTitle, strings.Join(list, ", ")).
		WithHint("specify the target Talos version; the oldest is the most widely compatible")
}

// replaceWithRewritten replaces patch i with its rewritten form, and returns the new patches' names. The part for control planes
// becomes a separate patch.
func replaceWithRewritten(c *fleet.Contents, i int, scope fleet.Scope, result *modernise.Result) (names []string) {
	if !result.Changed {
		return []string{c.Patches[i].Name}
	}
	old := c.Patches[i]
	c.Patches = slices.Delete(c.Patches, i, i+1)
	add := func(name, text string, role fleet.Role) {
		if modernise.IsBlank(text) {
			return
		}
		p := old
		p.Name, p.Text = name, text
		if role != "" && scope != fleet.ScopeRole {
			p.Role = role
		}
		c.Patches = slices.Insert(c.Patches, i+len(names), p)
		names = append(names, name)
	}
	add(old.Name, result.Text, "")

	name := old.Name
	if len(names) > 0 {
		name = c.UniquePatchName(old.Name + "-control-plane")
	}
	add(name, result.ControlPlane, fleet.ControlPlane)
	return names
}

// checkProof rejects a rewrite that is not proven equivalent. A draft only needs to be accepted by Talos.
func checkProof(layerTitle, patch, version string, r *modernise.Result, draft bool) error {
	name := fmt.Sprintf("%s, patch %q", layerTitle, patch)
	switch {
	case r.Proof.Verdict == modernise.Refused:
		return fleet.Errorf(fleet.Refused, "%s: Talos %s would reject the result: %s", name, version, r.Proof.Problem).WithHint("correct the patch first")
	case draft:
		return nil
	case r.Proof.Verdict == modernise.Unproven:
		return withDraftHint(fleet.Errorf(fleet.Refused, "%s: the result cannot be proven equivalent: %s", name, r.Proof.Problem).WithHint("correct the patch first"))
	case r.Proof.Verdict == modernise.Differs:
		first := r.Proof.Differences[0]
		return withDraftHint(fleet.Errorf(fleet.Refused, "%s: the result would differ in %d places: for a %s, %s: %s -> %s",
			name, len(r.Proof.Differences), first.Role, first.Path, cmp.Or(first.Old, "none"), cmp.Or(first.New, "none")).WithHint("preview it without saving"))
	}
	return nil
}

// schematicNames returns the schematics of the servers that get a patch; "" is the default schematic.
func (snap *snapshot) schematicNames(servers []fleet.Server, p fleet.Patch) (names []string) {
	for i := range servers {
		s := &servers[i]
		cfg, err := snap.collectInput(*s)
		if err != nil || !p.AppliesTo(s) || slices.Contains(names, cfg.Schematic.Name) {
			continue
		}
		names = append(names, cfg.Schematic.Name)
	}
	slices.SortFunc(names, fleet.CompareNames)
	return names
}

// dryRunSave runs the checks of a save without writing.
func (ls *Layers) dryRunSave(ctx context.Context, ref LayerRef, c fleet.Contents, opts SaveOptions) error {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return err
	}
	saved := snap.Layer(layer.scope, layer.owner)
	draft, _ := snap.ContentsOf(saved.Draft)
	if err := CheckLimits(ctx, layer.ref(), c, saved.Contents, draft); err != nil || opts.Draft {
		return err
	}
	t := ls.newTrial(snap, layer.title)
	t.nextInstall = opts.NextInstall
	t.stageLayer(layer, c)
	if err := t.checkSecretUse(ctx); err != nil {
		return err
	}
	if err := t.addAffectedServers(ctx); err != nil {
		return err
	}
	if err := validateContents(&layer, &c); err != nil {
		return t.redactErrorAll(err)
	}
	return t.Check(ctx)
}

func redactResultAndTexts(redactor *diff.Redactor, r *modernise.Result) {
	redactResult(redactor, r)
	r.Text, r.ControlPlane = redact.Text(redactor, r.Text), redact.Text(redactor, r.ControlPlane)
}

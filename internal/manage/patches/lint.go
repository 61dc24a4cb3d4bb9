package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// UpgradeLint is the result of linting a cluster's published patches for another Talos version. It contains no secrets.
type UpgradeLint struct {
	Cluster  fleet.Cluster
	From, To string // Talos versions
	Form     string // the form that the configs keep, if older than To
	Patches  []PatchLint
	// Broken lists the servers whose configs would not render for that version with the current patches.
	Broken []BrokenGroup
	// Warnings applies to the configs of the other servers.
	Warnings []BrokenGroup
}

// PatchLint is a patch with settings that the version would reject or ignore.
type PatchLint struct {
	Layer    LayerRef // by name
	Patch    string
	Servers  []string // names of the servers that get the patch
	Findings []PatchFinding
	// Modernise is the verdict of rewriting the patch, or "" if there is nothing to rewrite. Problem explains a failure.
	Modernise modernise.Verdict
	Problem   string
}

type PatchFinding struct {
	schema.Finding
	Preexisting bool // the current version has this finding too
}

// effectivePatch is a patch with the servers that get it.
type effectivePatch struct {
	layer           resolvedLayer
	patch           fleet.Patch
	servers         []string
	sampleVariables machineconfig.Variables // from one of these servers
}

// LintUpgrade reports what a Talos version would reject or ignore in the published patches of a cluster's servers, so that it
// can be fixed before an upgrade. A version that is not newer is checked on its own.
func (ls *Layers) LintUpgrade(ctx context.Context, cluster, talosVersion string) (l UpgradeLint, err error) {
	if err := CheckLintable(talosVersion); err != nil {
		return l, err
	}
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return l, err
	}

	if l.Cluster, err = snap.FindCluster(cluster); err != nil {
		return l, err
	}
	talosVersion = ls.Renderer.TalosRelease(ctx, talosVersion, l.Cluster.TalosVersion, l.Cluster.WantedTalos)
	l.From, l.To = l.Cluster.TalosVersion, talosVersion
	t := ls.newTrial(snap, "Talos "+talosVersion)
	upgraded := l.Cluster
	upgraded.TalosVersion, upgraded.WantedTalos = talosVersion, ""
	if !l.Cluster.BootstrappedAt.IsZero() {
		upgraded.ConfigForm = l.Cluster.ConfigFormVersion() // an upgrade keeps the form
	}
	if fleet.IsNewerMinor(l.To, upgraded.ConfigFormVersion()) {
		l.Form = upgraded.ConfigFormVersion()
	}
	t.stageClusterRecord(upgraded)

	if err := t.addAffectedServers(ctx); err != nil {
		return l, err
	}
	for i := range t.servers {
		server := *t.servers[i].after
		server.TalosVersion = "" // use the cluster's version
		t.servers[i].after = &server
	}
	redactor := t.redactor(upgraded)
	for _, e := range t.effectivePatches() {
		if p := e.lint(&l, redactor); len(p.Findings) > 0 || p.Modernise != "" {
			l.Patches = append(l.Patches, p)
		}
	}
	l.Broken, l.Warnings, err = t.checkAllServers(ctx)

	return l, err
}

// effectivePatches returns the patches that the trial's servers get, in order of application.
func (t *Trial) effectivePatches() []*effectivePatch {
	var all []*effectivePatch
	byKey := map[string]*effectivePatch{}
	for _, s := range t.servers {
		cfg, err := t.before.collectInput(*s.after)
		if err != nil {
			continue // reported with the broken servers
		}
		for _, layer := range t.before.resolvedLayersOf(&cfg, *s.after) {
			for _, p := range t.after.contents(layer.scope, layer.owner).Patches {
				if !p.AppliesTo(s.after) {
					continue
				}
				key := string(layer.scope) + " " + layer.owner + " " + p.Name
				if byKey[key] == nil {
					byKey[key] = &effectivePatch{layer: layer, patch: p, sampleVariables: cfg.Input.Variables}
					all = append(all, byKey[key])
				}
				byKey[key].servers = append(byKey[key].servers, s.after.Name)
			}
		}
	}

	order := fleet.Scopes()
	slices.SortStableFunc(all, func(a, b *effectivePatch) int {
		return slices.Index(order, a.layer.scope) - slices.Index(order, b.layer.scope)
	})
	return all
}

// resolvedLayersOf returns a server's layers in order of application.
func (snap *snapshot) resolvedLayersOf(cfg *ServerConfig, s fleet.Server) []resolvedLayer {
	c, role := cfg.Cluster, s.Assignment.Role
	all := []resolvedLayer{
		{scope: fleet.ScopeCluster, owner: c.ID, name: c.Name},
		{scope: fleet.ScopeRole, owner: fleet.RoleOwnerID(c.ID, role), name: c.Name, role: role},
	}
	if cfg.Config.ID != "" {
		all = append(all, resolvedLayer{scope: fleet.ScopeConfig, owner: cfg.Config.ID, name: cfg.Config.Name})
	}
	return append(all, resolvedLayer{scope: fleet.ScopeServer, owner: s.ID, name: s.Name, role: role})
}

// ref returns a reference for display, with the owner's name instead of its ID unless the name is ambiguous.
func (layer *resolvedLayer) ref() LayerRef {
	ref := LayerRef{Scope: layer.scope, Owner: layer.name}
	switch {
	case layer.scope == fleet.ScopeRole:
		ref.Role = layer.role
	case layer.server.ID != "":
		ref.Owner = layer.server.Ref()
	}
	return ref
}

func (e *effectivePatch) lint(l *UpgradeLint, redactor *diff.Redactor) PatchLint {
	p := PatchLint{Layer: e.layer.ref(), Patch: e.patch.Name, Servers: e.servers}
	slices.SortFunc(p.Servers, fleet.CompareNames)
	text := []byte(e.patch.Text)
	fresh := schema.LintUpgrade(text, l.From, l.To)
	for _, f := range lintInForm(text, l.To, l.Form) {
		p.Findings = append(p.Findings, PatchFinding{f.Redact(redactor.String), !slices.Contains(fresh, f)})
	}
	if l.Form != "" { // an upgrade rewrites only what the version rejects in every form
		if _, changes, err := modernise.RewriteForUpgrade(e.patch.Text, l.To); err == nil && len(changes) > 0 {
			p.Modernise = modernise.Differs
		}
		return p
	}

	o := modernise.Options{Role: patchRole(&e.layer, e.patch), Variables: nonEmptyVariables(e.sampleVariables)}
	needs, err := modernise.NeedsRewrite(e.patch.Text, l.To, o)
	if err == nil && needs {
		var result *modernise.Result
		if result, err = modernise.Rewrite(e.patch.Text, l.To, o); err == nil {
			p.Modernise, p.Problem = result.Proof.Verdict, redactor.String(result.Proof.Problem)
		}
	}
	if err != nil {
		p.Problem = redactor.Error(err).Error()
	}
	return p
}

// lintInForm lints a patch for a version whose configs keep an earlier form; form is "" if they do not. Warnings about conflicts
// and deprecations then come from the form, not the version.
func lintInForm(text []byte, version, form string) []schema.Finding {
	if form == "" {
		return schema.Lint(text, version)
	}
	dependsOnForm := func(f schema.Finding) bool {
		return f.Severity != schema.Error && (f.Problem == schema.Conflict || f.Problem == schema.Deprecated)
	}
	found := slices.DeleteFunc(schema.Lint(text, version), dependsOnForm)
	for _, f := range schema.Lint(text, form) {
		if dependsOnForm(f) {
			found = append(found, f)
		}
	}
	slices.SortStableFunc(found, func(a, b schema.Finding) int { return a.Line - b.Line })
	return found
}

// patchRole returns the role of the nodes that get a patch, or "" for both roles.
func patchRole(layer *resolvedLayer, p fleet.Patch) fleet.Role {
	if p.Role != "" {
		return p.Role
	}
	return layer.role
}

func nonEmptyVariables(all machineconfig.Variables) map[string]string {
	out := map[string]string{}
	for name, value := range all {
		if value != "" {
			out[name] = value
		}
	}
	return out
}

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

// UpgradeLint is what another Talos version would make of the patches that are in effect for the servers of a cluster.
// It holds no secrets.
type UpgradeLint struct {
	Cluster  fleet.Cluster
	From, To string // Talos versions
	Form     string // that machine configs keep, if it is an earlier one than To
	Patches  []PatchLint
	// Broken are the servers whose configs could not be made for that version as the patches are now.
	Broken []BrokenGroup
	// Warnings are what speaks against the configs of the others.
	Warnings []BrokenGroup
}

// PatchLint is a patch that the version would refuse something of, or ignore.
type PatchLint struct {
	Layer    LayerRef // by name
	Patch    string
	Servers  []string // that it is in effect for, by name
	Findings []PatchFinding
	// Modernise says what a rewriting would come to. "" says that there is nothing to rewrite; Problem, why it cannot.
	Modernise modernise.Verdict
	Problem   string
}

// PatchFinding is one thing wrong with a patch.
type PatchFinding struct {
	schema.Finding
	Before bool // so it is for the present version too
}

// effective is a patch that servers of a cluster get.
type effective struct {
	layer   target
	patch   fleet.Patch
	servers []string
	sample  machineconfig.Variables // of one of them
}

// LintUpgrade says what a Talos version would refuse or ignore of the patches that are in effect for the servers of a
// cluster: before an upgrade, what has to be done first. A version that is not later is looked at by itself.
func (ls *Layers) LintUpgrade(ctx context.Context, cluster, talosVersion string) (l UpgradeLint, err error) {
	if err := CheckLintable(talosVersion); err != nil {
		return l, err
	}
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return l, err
	}

	if l.Cluster, err = now.FindCluster(cluster); err != nil {
		return l, err
	}
	l.From, l.To = l.Cluster.TalosVersion, talosVersion
	t := ls.try(now, "Talos "+talosVersion)
	upgraded := l.Cluster
	upgraded.TalosVersion, upgraded.WantedTalos = talosVersion, ""
	if !l.Cluster.BootstrappedAt.IsZero() {
		upgraded.ConfigForm = l.Cluster.ConfigFormVersion() // which an upgrade keeps
	}
	if machineconfig.IsNewerMinor(l.To, upgraded.ConfigFormVersion()) {
		l.Form = upgraded.ConfigFormVersion()
	}
	t.setCluster(upgraded)

	if err := t.touch(ctx); err != nil {
		return l, err
	}
	for i := range t.servers {
		is := *t.servers[i].is
		is.TalosVersion = "" // but the cluster's
		t.servers[i].is = &is
	}
	hidden := t.redactor(upgraded)
	for _, e := range t.effective() {
		if p := e.lint(&l, hidden); len(p.Findings) > 0 || p.Modernise != "" {
			l.Patches = append(l.Patches, p)
		}
	}
	l.Broken, l.Warnings, err = t.judgeAll(ctx)

	return l, err
}

// effective lists the patches that the servers of a trial get, in the order of application.
func (t *Trial) effective() []*effective {
	var all []*effective
	at := map[string]*effective{}
	for _, s := range t.servers {
		made, err := t.before.compose(*s.is)
		if err != nil {
			continue // said among what breaks
		}
		for _, of := range t.before.targetsOf(&made, *s.is) {
			for _, p := range t.after.contents(of.scope, of.owner).Patches {
				if !p.AppliesTo(s.is) {
					continue
				}
				key := string(of.scope) + " " + of.owner + " " + p.Name
				if at[key] == nil {
					at[key] = &effective{layer: of, patch: p, sample: made.Input.Variables}
					all = append(all, at[key])
				}
				at[key].servers = append(at[key].servers, s.is.Name)
			}
		}
	}

	order := fleet.Scopes()
	slices.SortStableFunc(all, func(a, b *effective) int {
		return slices.Index(order, a.layer.scope) - slices.Index(order, b.layer.scope)
	})
	return all
}

// targetsOf are the layers of a server, in the order of application.
func (n *snapshot) targetsOf(made *Made, s fleet.Server) []target {
	c, role := made.Cluster, s.Assignment.Role
	all := []target{
		{scope: fleet.ScopeCluster, owner: c.ID, name: c.Name},
		{scope: fleet.ScopeRole, owner: fleet.RoleOwnerID(c.ID, role), name: c.Name, role: role},
	}
	if made.Config.ID != "" {
		all = append(all, target{scope: fleet.ScopeConfig, owner: made.Config.ID, name: made.Config.Name})
	}
	return append(all, target{scope: fleet.ScopeServer, owner: s.ID, name: s.Name, role: role})
}

// ref names a layer for people.
func (of *target) ref() LayerRef {
	ref := LayerRef{Scope: of.scope, Owner: of.name}
	if of.scope == fleet.ScopeRole {
		ref.Role = of.role
	}
	return ref
}

// lint looks at one patch.
func (e *effective) lint(l *UpgradeLint, hidden *diff.Redactor) PatchLint {
	p := PatchLint{Layer: e.layer.ref(), Patch: e.patch.Name, Servers: e.servers}
	slices.SortFunc(p.Servers, fleet.CompareNames)
	text := []byte(e.patch.Text)
	fresh := schema.LintUpgrade(text, l.From, l.To)
	for _, f := range lintInForm(text, l.To, l.Form) {
		p.Findings = append(p.Findings, PatchFinding{hideFinding(hidden, f), !slices.Contains(fresh, f)})
	}
	if l.Form != "" { // an upgrade changes only what the version refuses in any form
		if _, changes, err := modernise.RewriteForUpgrade(e.patch.Text, l.To); err == nil && len(changes) > 0 {
			p.Modernise = modernise.Differs
		}
		return p
	}

	o := modernise.Options{Role: patchRole(&e.layer, e.patch), Variables: filled(e.sample)}
	needs, err := modernise.NeedsRewrite(e.patch.Text, l.To, o)
	if err == nil && needs {
		var made *modernise.Result
		if made, err = modernise.Rewrite(e.patch.Text, l.To, o); err == nil {
			p.Modernise, p.Problem = made.Proof.Verdict, hidden.String(made.Proof.Problem)
		}
	}
	if err != nil {
		p.Problem = hidden.String(err.Error())
	}
	return p
}

// lintInForm lists what a version finds in a patch for configs that keep the form of an earlier one, "" if they do not: what is old for the version
// is right in them.
func lintInForm(text []byte, version, form string) []schema.Finding {
	if form == "" {
		return schema.Lint(text, version)
	}
	ofForm := func(f schema.Finding) bool {
		return f.Severity != schema.Error && (f.Problem == schema.Conflict || f.Problem == schema.Deprecated)
	}
	found := slices.DeleteFunc(schema.Lint(text, version), ofForm)
	for _, f := range schema.Lint(text, form) {
		if ofForm(f) {
			found = append(found, f)
		}
	}
	slices.SortStableFunc(found, func(a, b schema.Finding) int { return a.Line - b.Line })
	return found
}

// patchRole is the role of the nodes that get a patch of a layer; "" for both.
func patchRole(of *target, p fleet.Patch) fleet.Role {
	if p.Role != "" {
		return p.Role
	}
	return of.role
}

// filled are the variables that have a value.
func filled(all machineconfig.Variables) map[string]string {
	out := map[string]string{}
	for name, value := range all {
		if value != "" {
			out[name] = value
		}
	}
	return out
}

func hideFinding(hidden *diff.Redactor, f schema.Finding) schema.Finding {
	f.Name, f.Path, f.Message, f.Hint = hidden.String(f.Name), hidden.String(f.Path), hidden.String(f.Message), hidden.String(f.Hint)
	return f
}

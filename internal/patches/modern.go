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
	"github.com/talos-manager/talos-manager/internal/redact"
)

// Rewriting is what becomes of a patch that is rewritten. It holds no secrets.
type Rewriting struct {
	TalosVersion string
	Result       modernise.Result // its texts have their secrets taken out
	Patches      []string         // what the patch is then: its name, and that of the part for control planes; none: nothing is left
	Plan         Plan
	// Schematics are those of the servers that get the patch, by name; "" is the plain one. Only where something leaves
	// the patch for a schematic.
	Schematics []string
	Prepared   *Prepared // what to save; nil: there is nothing to rewrite
}

// Rewrite says what becomes of a patch of a layer that is rewritten in place for a Talos version, "" for that of the clusters the layer is
// used in; with all, also what that version still takes but calls deprecated. A result that is not proven to mean the same can only be
// saved as a draft; and like any save, one that would break a server: what is written for a later version than a cluster has is kept
// as a draft until the upgrade.
func (ls *Layers) Rewrite(ctx context.Context, ref LayerRef, patch, version string, all bool, save Save) (out Rewriting, err error) {
	now, of, err := ls.locate(ctx, ref)
	if err != nil {
		return out, err
	}
	base, err := ls.editable(ctx, now, of, save)
	if err != nil {
		return out, err
	}

	i := base.PatchIndex(patch)
	if i < 0 {
		return out, noPatch(ref, patch, &base)
	}
	if out.TalosVersion, err = ls.versionOf(ctx, now, of, version); err != nil {
		return out, err
	}

	servers, err := ls.usersOf(ctx, now, of)
	if err != nil {
		return out, err
	}
	made, err := rewrite(now, &of, base.Patches[i], servers, out.TalosVersion, all)
	if err != nil {
		return out, now.layerRedactor(of, base).Error(fmt.Errorf("%s, patch %q: %w", of.what, patch, err))
	}

	c := base.Clone()
	out.Patches = replaced(&c, i, of.scope, made)
	out.Result = *made
	hideRewriting(now.layerRedactor(of, base, c), &out.Result)
	parts := fleet.Customization{Extensions: made.Schematic.Extensions, KernelArgs: made.Schematic.KernelArguments}
	if parts.Extensions != nil || parts.KernelArgs != nil {
		out.Schematics = now.schematicsOf(servers, base.Patches[i])
	}

	if made.Changed {
		out.Prepared = &Prepared{Parts: parts, ref: ref, base: base, contents: c, refusal: mayReplace(of.what, patch, out.TalosVersion, &out.Result, save.Draft)}
	}
	out.Plan, err = ls.Plan(ctx, Change{Layers: []LayerChange{{ref, c}}, NextInstall: save.NextInstall}, PlanOptions{})
	return out, err
}

// rewrite rewrites a patch; the proof uses the variables of one of its servers.
func rewrite(now *snapshot, of *target, p fleet.Patch, servers []fleet.Server, version string, all bool) (*modernise.Result, error) {
	o := modernise.Options{Role: patchRole(of, p), All: all}
	for i := range servers {
		s := &servers[i]
		if made, err := now.compose(*s); err == nil && p.AppliesTo(s) {
			o.Variables = filled(made.Input.Variables)
			break
		}
	}
	return modernise.Rewrite(p.Text, version, o)
}

// editable are the contents that a change begins with: the draft's, if it is kept as a draft again.
func (ls *Layers) editable(ctx context.Context, now *snapshot, of target, how Save) (fleet.Contents, error) {
	l := now.Layer(of.scope, of.owner)
	if how.Draft && l.Draft != "" {
		return ls.Store.Contents(ctx, l.Draft)
	}
	return l.Clone(), nil
}

// versionOf is the Talos version that a layer is written for: the one asked for, or that of the clusters it is used in.
func (ls *Layers) versionOf(ctx context.Context, now *snapshot, of target, version string) (string, error) {
	if version != "" {
		return version, nil
	}
	if of.cluster.ID != "" {
		return of.cluster.ConfigFormVersion(), nil
	}
	users, err := ls.usersOf(ctx, now, of)
	if err != nil {
		return "", err
	}
	clusters := map[string]string{} // version by name
	for _, s := range users {
		c, _ := now.cluster(s.Assignment.ClusterID)
		clusters[c.Name] = c.ConfigFormVersion()
	}
	for _, c := range now.Clusters {
		if of.scope == fleet.ScopeConfig && c.ConfigID == of.id {
			clusters[c.Name] = c.ConfigFormVersion()
		}
	}
	return oneVersion(of.what, clusters, ls.Renderer.NewestTalos(ctx))
}

// oneVersion is the version of all clusters; that of none is the newest.
func oneVersion(what string, clusters map[string]string, newest string) (string, error) {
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
	return "", fleet.Errorf(fleet.Invalid, "%s is used by clusters of several Talos versions: %s", what, strings.Join(list, ", ")).
		WithHint("say for which Talos version to write; the oldest of them is taken by all as far as it goes")
}

// replaced puts a rewritten patch in the place of the old one. What only control planes take is a patch of its own.
func replaced(c *fleet.Contents, i int, scope fleet.Scope, made *modernise.Result) (names []string) {
	if !made.Changed {
		return []string{c.Patches[i].Name}
	}
	old := c.Patches[i]
	c.Patches = slices.Delete(c.Patches, i, i+1)
	add := func(name, text string, role fleet.Role) {
		if blank(text) {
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
	add(old.Name, made.Text, "")

	name := old.Name
	if len(names) > 0 {
		name = c.UniquePatchName(old.Name + "-control-plane")
	}
	add(name, made.ControlPlane, fleet.ControlPlane)
	return names
}

// blank says that a text holds nothing but comments.
func blank(text string) bool {
	for _, line := range linesOf(text) {
		if line = strings.TrimSpace(line); line != "" && line != "---" && !strings.HasPrefix(line, "#") {
			return false
		}
	}
	return true
}

// mayReplace refuses what is not proven to mean the same.
func mayReplace(what, patch, version string, r *modernise.Result, draft bool) error {
	name := fmt.Sprintf("%s, patch %q", what, patch)
	switch {
	case r.Proof.Verdict == modernise.Refused:
		return fleet.Errorf(fleet.Refused, "%s: Talos %s would refuse the result: %s", name, version, r.Proof.Problem).WithHint("correct the patch first")
	case draft:
		return nil
	case r.Proof.Verdict == modernise.Unproven:
		return orDraft(fleet.Errorf(fleet.Refused, "%s: the result cannot be proven to mean the same: %s", name, r.Proof.Problem).WithHint("correct the patch first"))
	case r.Proof.Verdict == modernise.Differs:
		first := r.Proof.Differences[0]
		return orDraft(fleet.Errorf(fleet.Refused, "%s: the result would mean something else in %d places: for a %s, %s: %s -> %s",
			name, len(r.Proof.Differences), first.Role, first.Path, cmp.Or(first.Old, "none"), cmp.Or(first.New, "none")).WithHint("look at it without saving"))
	}
	return nil
}

// schematicsOf names the schematics of the servers that get a patch; "" is the plain one.
func (n *snapshot) schematicsOf(servers []fleet.Server, p fleet.Patch) (names []string) {
	for i := range servers {
		s := &servers[i]
		made, err := n.compose(*s)
		if err != nil || !p.AppliesTo(s) || slices.Contains(names, made.Schematic.Name) {
			continue
		}
		names = append(names, made.Schematic.Name)
	}
	slices.SortFunc(names, fleet.CompareNames)
	return names
}

// wouldSave checks what saving will check.
func (ls *Layers) wouldSave(ctx context.Context, ref LayerRef, c fleet.Contents, save Save) error {
	now, of, err := ls.locate(ctx, ref)
	if err != nil || save.Draft {
		return err
	}
	t := ls.try(now, of.what)
	t.nextInstall = save.NextInstall
	t.setLayer(of, c)
	if err := t.touch(ctx); err != nil {
		return err
	}
	if err := checkContents(&of, &c); err != nil {
		return t.hideAll(err)
	}
	return t.Check(ctx)
}

// hideRewriting takes secrets out of a rewriting, its texts too.
func hideRewriting(hidden *diff.Redactor, r *modernise.Result) {
	hideResult(hidden, r)
	r.Text, r.ControlPlane = redact.Text(hidden, r.Text), redact.Text(hidden, r.ControlPlane)
}

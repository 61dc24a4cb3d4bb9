package patches

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
	"github.com/talos-manager/talos-manager/internal/store"
)

// ListedPatch is a published patch of a layer, without its text.
type ListedPatch struct {
	Layer  LayerRef // by name
	Patch  string
	Off    bool
	Recipe string // the recipe that generated it, if any
}

// LegacyPatch is a patch for which a Talos version has a newer form, wholly or in part.
type LegacyPatch struct {
	ListedPatch
	TalosVersion string // as requested; else the oldest among the layer's clusters, or the newest known
	Deprecated   bool   // the version still accepts the patch, but deprecates it
	Problem      string // set if the check failed; a newer form may not exist
}

// ListPatches returns the published patches of clusters, roles and configs, in order of application. It omits the patches of
// single servers, which may number thousands.
func (ls *Layers) ListPatches(ctx context.Context) ([]ListedPatch, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	var all []ListedPatch
	snap.forEachLayer(nil, func(layer resolvedLayer, c fleet.Contents) {
		for _, p := range c.Patches {
			all = append(all, newListedPatch(&layer, p))
		}
	})
	return all, nil
}

// ListLegacyPatches returns the patches that can be modernised for a Talos version. An empty version means the version that each
// patch is used with.
func (ls *Layers) ListLegacyPatches(ctx context.Context, version string, includeServers bool) ([]LegacyPatch, error) {
	if version != "" {
		if err := CheckLintable(version); err != nil {
			return nil, err
		}
	}

	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := ls.Store.AssignmentGroups(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	var servers []fleet.Server
	if includeServers {
		if servers, err = ls.serversWithLayers(ctx, snap); err != nil {
			return nil, err
		}
	}

	versions := snap.oldestVersions(groups, servers)
	var all []LegacyPatch
	snap.forEachLayer(servers, func(layer resolvedLayer, c fleet.Contents) {
		for _, p := range c.Patches {
			old := LegacyPatch{ListedPatch: newListedPatch(&layer, p), TalosVersion: cmp.Or(version, versions[layer.key()], machineconfig.NewestTalos())}
			needs, err := old.detectNewerForm(p.Text, patchRole(&layer, p))
			if err != nil {
				old.Problem = snap.layerRedactor(layer, c).Error(err).Error()
			}
			if needs || err != nil {
				all = append(all, old)
			}
		}
	})

	return all, nil
}

// detectNewerForm reports whether text has a newer form, and sets p.Deprecated.
func (p *LegacyPatch) detectNewerForm(text string, role fleet.Role) (bool, error) {
	needs, err := modernise.NeedsRewrite(text, p.TalosVersion, modernise.Options{Role: role})
	if needs || err != nil {
		return needs, err
	}
	p.Deprecated, err = modernise.NeedsRewrite(text, p.TalosVersion, modernise.Options{Role: role, IncludeDeprecated: true})
	return p.Deprecated, err
}

func newListedPatch(layer *resolvedLayer, p fleet.Patch) ListedPatch {
	return ListedPatch{Layer: layer.ref(), Patch: p.Name, Off: p.Off, Recipe: recipeName(p.Text)}
}

// forEachLayer visits the layers of clusters, roles, configs and the given servers, by scope in order of application and then by name.
func (snap *snapshot) forEachLayer(servers []fleet.Server, f func(resolvedLayer, fleet.Contents)) {
	var all []resolvedLayer
	for _, c := range snap.Clusters {
		all = append(all, resolvedLayer{scope: fleet.ScopeCluster, owner: c.ID, name: c.Name, cluster: c})
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			all = append(all, resolvedLayer{scope: fleet.ScopeRole, owner: fleet.RoleOwnerID(c.ID, role), name: c.Name, role: role, cluster: c})
		}
	}
	for _, c := range snap.Configs {
		all = append(all, configLayer(c))
	}
	for _, s := range servers {
		all = append(all, resolvedLayer{scope: fleet.ScopeServer, owner: s.ID, name: s.Ref(), role: s.Assignment.Role, cluster: snap.Clusters[s.Assignment.ClusterID]})
	}
	order := fleet.Scopes()
	slices.SortFunc(all, func(a, b resolvedLayer) int {
		return cmp.Or(slices.Index(order, a.scope)-slices.Index(order, b.scope), cmp.Compare(a.name, b.name), cmp.Compare(a.role, b.role))
	})
	for _, layer := range all {
		f(layer, snap.contents(layer.scope, layer.owner))
	}
}

// oldestVersions returns the oldest Talos version with which each layer is used.
func (snap *snapshot) oldestVersions(groups []store.AssignmentGroup, servers []fleet.Server) map[layerKey]string {
	oldest := map[layerKey]string{}
	add := func(scope fleet.Scope, owner, version string) {
		k := layerKey{scope, owner}
		if current := oldest[k]; owner != "" && (current == "" || fleet.IsNewerMinor(current, version)) {
			oldest[k] = version
		}
	}
	for _, c := range snap.Clusters {
		add(fleet.ScopeCluster, c.ID, c.ConfigFormVersion())
		add(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, fleet.ControlPlane), c.ConfigFormVersion())
		add(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, fleet.Worker), c.ConfigFormVersion())
		add(fleet.ScopeConfig, c.ConfigID, c.ConfigFormVersion())
	}
	for _, g := range groups {
		if c, ok := snap.Clusters[g.ClusterID]; ok {
			add(fleet.ScopeConfig, g.ConfigID, c.ConfigFormVersion())
		}
	}
	for _, s := range servers {
		if c, ok := snap.Clusters[s.Assignment.ClusterID]; ok {
			add(fleet.ScopeServer, s.ID, c.ConfigFormVersion())
		}
	}
	return oldest
}

// LayerVersion returns the Talos version that a layer is written for: the config form of its clusters, or else the newest version.
func (ls *Layers) LayerVersion(ctx context.Context, ref LayerRef) (string, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return "", err
	}
	return ls.targetVersion(ctx, snap, layer, "")
}

package patches

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LayerSummary is a list entry for a layer, with its size and the number of servers that use it.
type LayerSummary struct {
	LayerRef              // Owner is an ID
	Name         string   // of the cluster, config or server
	Title        string   // such as "role worker of prod"
	Patches      []string // names, in order of application
	Off          int      // number of disabled patches
	Variables    int
	Servers      int
	SavedAt      time.Time // zero if never saved
	Draft        string    // the draft's revision; empty if none
	DraftIsStale bool      // the layer changed after the draft was made
}

// ListLayers returns the layers of all configs, clusters and roles, and the server layers that have contents or a draft. They
// are sorted by scope and name, with each role after its cluster.
func (ls *Layers) ListLayers(ctx context.Context) ([]LayerSummary, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := ls.Store.AssignmentGroups(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	servers, err := ls.serversWithLayers(ctx, snap)
	if err != nil {
		return nil, err
	}

	use := snap.countServersByLayer(groups, servers)
	var all []LayerSummary
	for _, layer := range snap.allLayers(servers) {
		l := snap.Layer(layer.scope, layer.owner)
		s := LayerSummary{
			LayerRef: LayerRef{Scope: layer.scope, Owner: layer.id, Role: layer.role}, Name: layer.name, Title: layer.title,
			Variables: len(l.Variables), Servers: use[layer.key()], SavedAt: l.SavedAt, Draft: l.Draft, DraftIsStale: l.DraftBase != l.Revision,
		}
		for _, p := range l.Patches {
			s.Patches = append(s.Patches, p.Name)
			if p.Off {
				s.Off++
			}
		}
		all = append(all, s)
	}

	order := []fleet.Scope{fleet.ScopeConfig, fleet.ScopeCluster, fleet.ScopeServer}
	rank := func(s LayerSummary) int {
		if s.Scope == fleet.ScopeRole {
			return slices.Index(order, fleet.ScopeCluster)
		}
		return slices.Index(order, s.Scope)
	}
	slices.SortStableFunc(all, func(a, b LayerSummary) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), fleet.CompareNames(a.Name, b.Name), strings.Compare(a.Owner, b.Owner), strings.Compare(string(a.Role), string(b.Role)))
	})

	return all, nil
}

// serversWithLayers returns the servers whose own layer has contents or a draft, without facts.
func (ls *Layers) serversWithLayers(ctx context.Context, snap *snapshot) ([]fleet.Server, error) {
	var ids []string
	for _, l := range snap.Layers(fleet.ScopeServer) {
		if !l.Empty() || l.Draft != "" {
			ids = append(ids, l.OwnerID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	return ls.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
}

// countServersByLayer counts the users of the shared layers from groups, and of the given servers' own layers.
func (snap *snapshot) countServersByLayer(groups []store.AssignmentGroup, servers []fleet.Server) map[layerKey]int {
	use := map[layerKey]int{}
	for _, g := range groups {
		use[layerKey{fleet.ScopeCluster, g.ClusterID}] += g.Count
		use[layerKey{fleet.ScopeRole, fleet.RoleOwnerID(g.ClusterID, g.Role)}] += g.Count
		if id := cmp.Or(g.ConfigID, snap.Clusters[g.ClusterID].ConfigID); id != "" {
			use[layerKey{fleet.ScopeConfig, id}] += g.Count
		}
	}
	for _, s := range servers {
		if s.Assignment.Assigned() {
			use[layerKey{fleet.ScopeServer, s.ID}] = 1
		}
	}
	return use
}

// allLayers returns the layers of all configs, clusters and roles and of the given servers, including empty ones.
func (snap *snapshot) allLayers(servers []fleet.Server) []resolvedLayer {
	var all []resolvedLayer
	for _, c := range snap.Configs {
		all = append(all, configLayer(c))
	}
	for _, c := range snap.Clusters {
		layer := resolvedLayer{scope: fleet.ScopeCluster, owner: c.ID, id: c.ID, name: c.Name, title: "cluster " + c.Name, cluster: c}
		all = append(all, layer)
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			layer.scope, layer.owner, layer.role, layer.title = fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role), role, RoleLayerTitle(role, c.Name)
			all = append(all, layer)
		}
	}
	for _, s := range servers {
		all = append(all, resolvedLayer{scope: fleet.ScopeServer, owner: s.ID, id: s.ID, name: s.Name, title: "server " + s.Name})
	}
	return all
}

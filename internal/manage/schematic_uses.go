package manage

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SchematicUse lists the clusters and servers that use a schematic.
type SchematicUse struct {
	Clusters []fleet.Cluster // that have it as their default
	Servers  []fleet.Server  // that use it, directly or through their cluster; without facts
}

// SchematicUses returns the users of each schematic, by schematic ID. Unused schematics have no entry.
func (m *Manager) SchematicUses(ctx context.Context) (map[string]SchematicUse, error) {
	clusters, err := m.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	uses, clusterSchematic := map[string]SchematicUse{}, map[string]string{} // keyed by schematic ID and cluster ID
	for _, c := range clusters {
		if clusterSchematic[c.ID] = c.SchematicID; c.SchematicID != "" {
			u := uses[c.SchematicID]
			u.Clusters = append(u.Clusters, c)
			uses[c.SchematicID] = u
		}
	}

	servers, err := m.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	for _, s := range servers {
		if id := cmp.Or(s.Assignment.SchematicID, clusterSchematic[s.Assignment.ClusterID]); id != "" {
			u := uses[id]
			u.Servers = append(u.Servers, s)
			uses[id] = u
		}
	}

	return uses, nil
}

// SchematicUpgrades returns the upgrades that the nodes of a schematic need to get the images of their settings.
func (m *Manager) SchematicUpgrades(ctx context.Context, id string) ([]fleet.PendingUpgrade, error) {
	uses, err := m.SchematicUses(ctx)
	if err != nil {
		return nil, err
	}
	return m.Renderer.PendingUpgrades(ctx, uses[id].Servers)
}

package patches

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SchematicNote returns what a user who has just set a node's schematic must know besides its ImageDrift, or "".
func (r *Renderer) SchematicNote(ctx context.Context, s fleet.Server) (string, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return "", err
	}
	c := snap.Clusters[s.Assignment.ClusterID]
	schematicID := cmp.Or(s.Assignment.SchematicID, c.SchematicID)
	switch config := snap.configOf(s, c); {
	case config.InstallImage != "" && schematicID != "":
		return fmt.Sprintf("config %s sets an installer, which overrides the schematic", config.Name), nil
	case config.InstallImage != "":
		return "", nil
	case schematicID != "" && s.Image.KnownSchematic() == "":
		return unknownImagesNote(c, snap.Schematics[schematicID], []fleet.Server{s}), nil
	}
	return s.KeptSchematicNote(c), nil
}

// ClusterSchematicNote names the upgrade for the nodes that should run a cluster's schematic and whose images are unknown, or
// returns "". These nodes have no ImageDrift.
func (r *Renderer) ClusterSchematicNote(ctx context.Context, c fleet.Cluster) (string, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil || c.SchematicID == "" {
		return "", err
	}
	nodes, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, WithoutFacts: true})
	nodes = slices.DeleteFunc(nodes, func(s fleet.Server) bool {
		return s.Assignment.SchematicID != "" || s.Image.KnownSchematic() != "" || snap.configOf(s, c).InstallImage != ""
	})
	if len(nodes) == 0 {
		return "", err
	}
	return unknownImagesNote(c, snap.Schematics[c.SchematicID], nodes), nil
}

func unknownImagesNote(c fleet.Cluster, schematic fleet.Schematic, nodes []fleet.Server) string {
	names := fleet.ServerNames(nodes)
	return fmt.Sprintf("it is unknown whether schematic %s runs on %s. An upgrade installs its Image Factory image: %s",
		schematic.Name, fleet.JoinTruncated(names, 3), fleet.PendingUpgrade{Cluster: c.Name, Nodes: nodes}.Command().Command)
}

// configOf returns the config that a server uses, or zero.
func (snap *snapshot) configOf(s fleet.Server, c fleet.Cluster) fleet.Config {
	id := cmp.Or(s.Assignment.ConfigID, c.ConfigID)
	config := snap.Configs[id]
	config.Contents = snap.contents(fleet.ScopeConfig, id)
	return config
}

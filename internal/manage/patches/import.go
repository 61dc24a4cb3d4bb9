package patches

import (
	"context"
	"maps"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// ClusterImport is a running cluster, with its layers and nodes, that is not in the records yet.
type ClusterImport struct {
	Cluster    fleet.Cluster
	Schematics []fleet.Schematic
	Layers     []fleet.Layer
	Nodes      []fleet.Server
}

// RenderImport renders the machine configs that the nodes would get if imp were in the records, in the order of imp.Nodes. Each
// keeps the install settings of the node's running config. The results contain secrets.
func (t *Trial) RenderImport(ctx context.Context, imp ClusterImport, running [][]byte) ([][]byte, error) {
	records, after := *t.before.Records, *t.before
	records.Schematics, after.schematicIDs = maps.Clone(records.Schematics), maps.Clone(after.schematicIDs)
	for _, s := range imp.Schematics {
		records.Schematics[s.ID], after.schematicIDs[s.ID] = s, after.resolveSchematic(s.YAML)
	}
	after.Records = &records
	after.stagedClusters, after.stagedLayers = map[string]fleet.Cluster{imp.Cluster.ID: imp.Cluster}, map[layerKey]fleet.Contents{}
	for _, l := range imp.Layers {
		after.stagedLayers[layerKey{l.Scope, l.OwnerID}] = l.Contents
	}

	wanted := make([][]byte, len(imp.Nodes))
	for i, outcome := range t.owner.Renderer.renderAll(ctx, &after, serverPointers(imp.Nodes)) {
		err := outcome.err
		if err == nil {
			wanted[i], err = diff.PreserveInstall(running[i], outcome.YAML, outcome.Input.Variables["hostname"])
		}
		if err != nil {
			return nil, imp.redactError(&after, err)
		}
	}
	return wanted, nil
}

func (imp *ClusterImport) redactError(snap *snapshot, err error) error {
	secrets := snap.newSecretSet()
	secrets.AddBundles(imp.Cluster.Secrets, imp.Cluster.AcceptedSecrets)
	for _, l := range imp.Layers {
		secrets.AddContents(l.Contents)
	}
	return secrets.Redactor().Error(err)
}

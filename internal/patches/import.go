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

// RenderImport renders the machine configs that the nodes would get if a were in the records, in the order of a.Nodes. Each
// keeps the install settings of the node's running config. The results contain secrets.
func (t *Trial) RenderImport(ctx context.Context, a ClusterImport, running [][]byte) ([][]byte, error) {
	records, after := *t.before.Records, *t.before
	records.Schematics, after.images = maps.Clone(records.Schematics), maps.Clone(after.images)
	for _, s := range a.Schematics {
		records.Schematics[s.ID], after.images[s.ID] = s, after.resolveSchematic(s.YAML)
	}
	after.Records = &records
	after.clusters, after.changes = map[string]fleet.Cluster{a.Cluster.ID: a.Cluster}, map[layerKey]fleet.Contents{}
	for _, l := range a.Layers {
		after.changes[layerKey{l.Scope, l.OwnerID}] = l.Contents
	}

	wanted := make([][]byte, len(a.Nodes))
	for i, made := range t.owner.Renderer.renderAll(ctx, &after, serverPointers(a.Nodes)) {
		err := made.err
		if err == nil {
			wanted[i], err = diff.PreserveInstall(running[i], made.YAML, made.Input.Variables["hostname"])
		}
		if err != nil {
			return nil, a.redactError(&after, err)
		}
	}
	return wanted, nil
}

func (i *ClusterImport) redactError(n *snapshot, err error) error {
	secrets := n.newSecretSet()
	secrets.AddBundles(i.Cluster.Secrets, i.Cluster.AcceptedSecrets)
	for _, l := range i.Layers {
		secrets.AddContents(l.Contents)
	}
	return secrets.Redactor().Error(err)
}

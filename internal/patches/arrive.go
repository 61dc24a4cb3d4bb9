package patches

import (
	"context"
	"maps"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Arrival is a cluster that runs already, with its layers and its nodes. The records have none of it yet.
type Arrival struct {
	Cluster    fleet.Cluster
	Schematics []fleet.Schematic
	Layers     []fleet.Layer
	Nodes      []fleet.Server
}

// Arrive makes the machine configs that nodes would be given if all of an arrival were in the records: in the order of the nodes, as far as
// they mean something to a node that runs this already. They hold secrets.
func (t *Trial) Arrive(ctx context.Context, a Arrival, running [][]byte) ([][]byte, error) {
	records, after := *t.before.Records, *t.before
	records.Schematics, after.images = maps.Clone(records.Schematics), maps.Clone(after.images)
	for _, s := range a.Schematics {
		records.Schematics[s.ID], after.images[s.ID] = s, after.imageOf(s.YAML)
	}
	after.Records = &records
	after.clusters, after.changes = map[string]fleet.Cluster{a.Cluster.ID: a.Cluster}, map[layerKey]fleet.Contents{}
	for _, l := range a.Layers {
		after.changes[layerKey{l.Scope, l.OwnerID}] = l.Contents
	}

	wanted := make([][]byte, len(a.Nodes))
	for i, made := range t.by.Renderer.renderAll(ctx, &after, pointers(a.Nodes)) {
		err := made.err
		if err == nil {
			wanted[i], err = diff.PreserveInstall(running[i], made.YAML, made.Input.Variables["hostname"])
		}
		if err != nil {
			return nil, a.hide(&after, err)
		}
	}
	return wanted, nil
}

func (a *Arrival) hide(n *snapshot, err error) error {
	secrets := n.known()
	secrets.Bundle(a.Cluster.Secrets, a.Cluster.AcceptedSecrets)
	for _, l := range a.Layers {
		secrets.Contents(l.Contents)
	}
	return secrets.Redactor().Error(err)
}

package manage

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// readSchematics finds the schematics of the nodes' images. The most common one goes to the cluster, the others to their
// servers. An image unknown to the factory gets a note, because an upgrade would lose its extensions.
func (w *adoption) readSchematics(ctx context.Context) error {
	w.Servers = make([]fleet.Server, len(w.nodes))
	count, records, most := map[string]int{}, map[string]string{"": "", fleet.VanillaSchematic: ""}, ""
	for _, n := range w.nodes {
		if _, known := records[n.Schematic]; !known {
			id, err := w.ensureSchematic(ctx, n)
			if err != nil {
				return err
			}
			records[n.Schematic] = id
		}
		if id := records[n.Schematic]; id != "" {
			if count[id]++; count[id] > count[most] {
				most = id
			}
		}
		if n.Schematic == "" && len(n.Extensions) > 0 || n.Schematic != "" && n.Schematic != fleet.VanillaSchematic && records[n.Schematic] == "" {
			w.notes = append(w.notes, "node "+n.Hostname+" has an image that the image factory does not know, with "+strings.Join(n.Extensions, ", ")+
				". An upgrade loses them until the cluster has a schematic with the same ones")
		}
	}

	if most == "" || count[most] < len(w.nodes) && w.hasPlainNode(records) { // a server cannot opt out of its cluster's schematic
		most = ""
	}
	w.Cluster.SchematicID = most
	for i, n := range w.nodes {
		if id := records[n.Schematic]; id != most {
			w.Servers[i].Assignment.SchematicID = id
		}
	}
	return nil
}

// hasPlainNode reports whether any node's image has no schematic record.
func (w *adoption) hasPlainNode(schematicIDs map[string]string) bool {
	for _, n := range w.nodes {
		if schematicIDs[n.Schematic] == "" {
			return true
		}
	}
	return false
}

// ensureSchematic returns the ID of the record for a node's schematic, preparing a new record if needed. It returns "" if the
// schematic's contents are unknown.
func (w *adoption) ensureSchematic(ctx context.Context, n FoundNode) (id string, err error) {
	all, err := w.m.Store.Schematics(ctx)
	if err != nil {
		return "", err
	}
	names := map[string]bool{}
	for _, s := range all {
		if w.m.factoryID(s.YAML) == n.Schematic {
			return s.ID, nil
		}
		names[s.Name] = true
	}

	text := n.SchematicYAML
	if w.m.factoryID(text) != n.Schematic {
		text, err = w.m.Factory.Schematic(ctx, n.Schematic)
		if fleet.KindOf(err) == fleet.Unavailable || ctx.Err() != nil { // the factory may still know it
			return "", err
		}
		if err != nil || w.m.factoryID(text) != n.Schematic {
			return "", nil //nolint:nilerr // it is noted that nobody knows it
		}
	}
	s := fleet.Schematic{ID: fleet.NewID(), Name: w.Cluster.Name, YAML: text, CreatedAt: w.m.Now()}
	if names[s.Name] || len(w.schematics) > 0 {
		s.Name += "-" + n.Schematic[:min(8, len(n.Schematic))]
	}
	w.schematics = append(w.schematics, s)
	return s.ID, nil
}

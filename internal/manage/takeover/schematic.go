package takeover

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// detectSchematics finds the schematics of the nodes' images. The most common one goes to the cluster, the others to their
// servers. An image unknown to the factory gets a note, because an upgrade would lose its extensions.
func (ad *adoption) detectSchematics(ctx context.Context) error {
	ad.Servers = make([]fleet.Server, len(ad.nodes))
	count, recordIDs, commonest := map[string]int{}, map[string]string{"": "", fleet.VanillaSchematic: ""}, ""
	for _, n := range ad.nodes {
		if _, known := recordIDs[n.Schematic]; !known {
			id, err := ad.ensureSchematic(ctx, n)
			if err != nil {
				return err
			}
			recordIDs[n.Schematic] = id
		}
		if id := recordIDs[n.Schematic]; id != "" {
			if count[id]++; count[id] > count[commonest] {
				commonest = id
			}
		}
		if n.Schematic == "" && len(n.Extensions) > 0 || n.Schematic != "" && n.Schematic != fleet.VanillaSchematic && recordIDs[n.Schematic] == "" {
			ad.notes = append(ad.notes, "node "+n.Hostname+" has an image unknown to the Image Factory, with "+strings.Join(n.Extensions, ", ")+
				". An upgrade loses them until the cluster has a schematic with the same ones")
		}
	}

	if commonest == "" || count[commonest] < len(ad.nodes) && ad.hasNodeWithoutSchematic(recordIDs) { // a server cannot opt out of its cluster's schematic
		commonest = ""
	}
	ad.Cluster.SchematicID = commonest
	for i, n := range ad.nodes {
		if id := recordIDs[n.Schematic]; id != commonest {
			ad.Servers[i].Assignment.SchematicID = id
		}
	}
	return nil
}

// hasNodeWithoutSchematic reports whether any node's image has no schematic record.
func (ad *adoption) hasNodeWithoutSchematic(schematicIDs map[string]string) bool {
	for _, n := range ad.nodes {
		if schematicIDs[n.Schematic] == "" {
			return true
		}
	}
	return false
}

// ensureSchematic returns the ID of the record for a node's schematic, preparing a new record if needed. It returns "" if the
// schematic's contents are unknown.
func (ad *adoption) ensureSchematic(ctx context.Context, n FoundNode) (id string, err error) {
	all, err := ad.m.Store.Schematics(ctx)
	if err != nil {
		return "", err
	}
	names := map[string]bool{}
	for _, s := range all {
		if ad.m.FactoryID(s.YAML) == n.Schematic {
			return s.ID, nil
		}
		names[s.Name] = true
	}

	text := n.SchematicYAML
	if ad.m.FactoryID(text) != n.Schematic {
		text, err = ad.m.Factory.Schematic(ctx, n.Schematic)
		if fleet.KindOf(err) == fleet.Unavailable || ctx.Err() != nil { // the factory may still know it
			return "", err
		}
		if err != nil || ad.m.FactoryID(text) != n.Schematic {
			return "", nil //nolint:nilerr // it is noted that nobody knows it
		}
	}
	s := fleet.Schematic{ID: fleet.NewID(), Name: ad.Cluster.Name, YAML: text, CreatedAt: ad.m.Now()}
	if names[s.Name] || len(ad.schematics) > 0 {
		s.Name += "-" + n.Schematic[:min(8, len(n.Schematic))]
	}
	ad.schematics = append(ad.schematics, s)
	return s.ID, nil
}

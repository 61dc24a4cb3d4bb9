package gitops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
)

// addNodeSettings adds the settings in which a pool differs from its document to r. An omitted one is cleared only if
// an earlier file had it.
func (a *applier) addNodeSettings(r *client.WorkerGroupChange, old fleet.WorkerGroup, doc fleetfile.WorkerGroup) error {
	configID, schematicID, err := a.configAndSchematicIDs(doc.Config, doc.Schematic)
	if err != nil {
		return err
	}
	taints, err := nodepool.ParseTaints(doc.Taints)
	if err != nil {
		return err
	}

	manages := func(path string) bool {
		_, had := a.before.parts[old.ID][path]
		return had || a.current.Has(path)
	}
	if manages("config") && configID != old.ConfigID {
		r.Config = &doc.Config
	}
	if manages("schematic") && schematicID != old.SchematicID {
		r.Schematic = &doc.Schematic
	}
	if manages("labels") && !maps.Equal(doc.Labels, old.Labels) {
		r.Labels = &doc.Labels
	}
	if manages("taints") && !slices.Equal(taints, old.Taints) {
		r.Taints = &doc.Taints
	}
	return nil
}

// claimGroup notes that the current document describes a pool, and which of its settings.
func (a *applier) claimGroup(name string, g fleet.WorkerGroup) error {
	if err := a.claim(kindWorkerGroup, name, g.ID); err != nil {
		return err
	}
	isSet := map[string]bool{
		"config": g.ConfigID != "", "schematic": g.SchematicID != "", "labels": len(g.Labels) > 0, "taints": len(g.Taints) > 0,
	}
	for _, path := range slices.Sorted(maps.Keys(isSet)) {
		if a.current.Has(path) {
			a.claimPart(g.ID, path, false)
		} else if isSet[path] {
			a.keepsPart(g.ID, name, path)
		}
	}
	return nil
}

// stageMemberAssignments gives members their pool's new config and schematic, unless their own document names one.
func (a *applier) stageMemberAssignments(ctx context.Context, p *nodepool.Plan) error {
	for _, member := range p.Staying() {
		s := a.after.servers[member.Server.ID]
		to := p.MemberAssignment(member, s.Assignment)
		if a.sources[s.ID].Has("config") {
			to.ConfigID = s.Assignment.ConfigID
		}
		if a.sources[s.ID].Has("schematic") {
			to.SchematicID = s.Assignment.SchematicID
		}
		if err := a.stageAssignment(ctx, s, to); err != nil {
			return err
		}
	}
	return nil
}

// inheritFromPool keeps a member from losing its pool's config and schematic if its document omits them.
func (a *applier) inheritFromPool(s fleet.Server, configID, schematicID string) (string, string) {
	pool, _ := findIn(a.before.groups, func(g fleet.WorkerGroup) bool {
		return g.ID == a.before.orderedByGroup[s.ID] || slices.Contains(g.Added, s.ID)
	})
	if s.Assignment.ConfigID != "" {
		configID = cmp.Or(configID, pool.ConfigID)
	}
	if s.Assignment.SchematicID != "" {
		schematicID = cmp.Or(schematicID, pool.SchematicID)
	}
	return configID, schematicID
}

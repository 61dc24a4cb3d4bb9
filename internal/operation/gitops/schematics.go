package gitops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *applier) stageSchematic(ctx context.Context, doc fleetfile.Schematic) (id string, err error) {
	old, exists := findIn(a.before.Schematics, func(s fleet.Schematic) bool { return s.Name == doc.Name })
	s := old
	if !exists {
		s = fleet.Schematic{ID: fleet.NewID(), Name: doc.Name, CreatedAt: a.m.Now()}
	}
	s.YAML = imagefactory.SplitKernelArgs(string(doc.YAML))
	if err := a.claim(kindSchematic, s.Name, s.ID); err != nil {
		return "", err
	}
	factoryID := a.m.FactoryID(s.YAML)
	if exists && (fleetfile.SameYAML(doc.YAML, fleetfile.YAML(old.YAML)) || factoryID != "" && factoryID == a.m.FactoryID(old.YAML)) {
		return s.ID, nil
	}

	a.after.Schematics[s.ID] = s
	if err := fleet.CheckName("schematic", s.Name); err != nil {
		return "", err
	}
	if err := a.m.Factory.ValidateSchematic(s.YAML); err != nil {
		return "", err
	}
	if !exists {
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.CreateSchematic(ctx, s) })
		a.addEvent("schematic.create", "schematic", s.ID, "created "+s.Name)
		return s.ID, nil
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateSchematic(ctx, s) })
	a.addEvent("schematic.update", "schematic", s.ID, a.m.DescribeSchematicChange(old, s))
	return s.ID, a.m.CheckSchematicChange(ctx, old, old.YAML, "", s.YAML)
}

// imageNeed is an image that the factory must be able to build.
type imageNeed struct {
	schematic    fleet.Schematic
	version      string
	architecture fleet.Architecture // "" for any
}

// imageNeeds returns the images that clusters and servers need, each with the ID of one that needs it.
func (st *fleetState) imageNeeds() map[imageNeed]string {
	needs := map[imageNeed]string{}
	add := func(userID, schematicID, version string, arch fleet.Architecture) {
		if need := (imageNeed{st.Schematics[schematicID], version, arch}); schematicID != "" && needs[need] == "" {
			needs[need] = userID
		}
	}
	for _, id := range slices.Sorted(maps.Keys(st.Clusters)) {
		c := st.Clusters[id]
		add(id, c.SchematicID, c.NextTalos(), "")
	}
	for _, id := range slices.Sorted(maps.Keys(st.servers)) {
		s := st.servers[id]
		if c, assigned := st.Clusters[s.Assignment.ClusterID]; assigned && !s.Assignment.Draft {
			schematicID := cmp.Or(s.Assignment.SchematicID, c.SchematicID)
			add(id, schematicID, c.NextTalos(), s.Architecture)
			if s.IsNode() { // it gets the schematic with the version that it runs
				add(id, schematicID, cmp.Or(s.TalosVersion, c.TalosVersion), s.Architecture)
			}
		}
	}
	return needs
}

// checkImages refuses the files if they need a new image that the factory cannot build. It reports each schematic once.
func (a *applier) checkImages(ctx context.Context) {
	known, needs, refused := a.before.imageNeeds(), a.after.imageNeeds(), map[string]bool{}
	for _, need := range slices.SortedFunc(maps.Keys(needs), func(a, b imageNeed) int {
		return cmp.Or(cmp.Compare(a.schematic.Name, b.schematic.Name), cmp.Compare(a.architecture, b.architecture), cmp.Compare(a.version, b.version))
	}) {
		if known[need] != "" || refused[need.schematic.ID] {
			continue
		}
		user := needs[need]
		subject := "server " + a.after.servers[user].Name
		if c, ok := a.after.Clusters[user]; ok {
			subject = "cluster " + c.Name
		}
		err := a.m.CheckSchematicBuildable(ctx, subject, need.schematic, need.version, need.architecture)
		if err == nil {
			continue
		}

		refused[need.schematic.ID] = true
		problems := &a.refusals
		if a.imported != nil { // its nodes run already, and the version may be a guess
			problems = &a.warnings
		}
		*problems = append(*problems, fleetfile.Problem{At: cmp.Or(a.sources[need.schematic.ID].At(""), a.sources[user].At("schematic")), Err: err})
	}
}

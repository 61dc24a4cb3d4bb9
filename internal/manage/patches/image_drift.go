package patches

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A silent image factory must not delay the checks of nodes.
const (
	schematicLookupTimeout = 3 * time.Second
	schematicLookupPause   = time.Minute // after a failure
)

// RecordImage stores the image that a node reports, and its drift. If the image names no installer, the recorded one stays as
// long as the schematic does.
func (r *Renderer) RecordImage(ctx context.Context, serverID string, image fleet.NodeImage) error {
	s, err := r.Store.Server(ctx, serverID)
	if err != nil {
		return err
	}
	if old := s.Image; old != nil && old.Schematic == image.Schematic {
		image.PlainSchematic, image.Extensions, image.Installer = old.PlainSchematic, old.Extensions, cmp.Or(image.Installer, old.Installer)
	}
	if image.Schematic != "" && image.PlainSchematic == "" {
		plain, err := r.lookUpSchematic(ctx, image.Schematic)
		if err != nil {
			return err
		}
		image.PlainSchematic, image.Extensions = plain.ID, plain.Extensions
	}

	if !reflect.DeepEqual(s.Image, &image) {
		if err := r.Store.SetNodeImage(ctx, s.ID, image); err != nil {
			return err
		}
	}
	s.Image = &image
	return r.RecordImageDrift(ctx, []fleet.Server{s})
}

// lookUpSchematic returns the plain form of the schematic with this factory ID, or zero if the factory does not answer.
func (r *Renderer) lookUpSchematic(ctx context.Context, id string) (imagefactory.PlainSchematic, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return imagefactory.PlainSchematic{}, err
	}
	for _, ours := range snap.schematicIDs {
		if ours.id == id || ours.plain.ID == id {
			return ours.plain, nil
		}
	}

	if next := r.nextSchematicLookup.Load(); next != nil && time.Now().Before(*next) {
		return imagefactory.PlainSchematic{}, nil
	}
	lookupCtx, cancel := context.WithTimeout(ctx, schematicLookupTimeout)
	defer cancel()
	plain, err := r.Factory.FetchPlain(lookupCtx, id)
	switch {
	case fleet.KindOf(err) == fleet.NotFound: // the image is from another factory
		plain.ID = id
	case ctx.Err() == nil && (lookupCtx.Err() != nil || fleet.KindOf(err) == fleet.Unavailable):
		r.nextSchematicLookup.Store(new(time.Now().Add(schematicLookupPause)))
	}
	return plain, nil
}

// RecordImageDrift compares the recorded images of nodes with the settings, and stores the results that have changed.
func (r *Renderer) RecordImageDrift(ctx context.Context, nodes []fleet.Server) error {
	compare, err := r.newImageComparer(ctx, nodes)
	if err != nil {
		return err
	}
	var changed []fleet.Server
	for _, s := range nodes {
		if drift := compare.drift(s); !reflect.DeepEqual(drift, s.ImageDrift) {
			s.ImageDrift = drift
			changed = append(changed, s)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return r.Store.SetImageDrifts(ctx, changed)
}

// PendingUpgrades compares the recorded images of nodes with the settings, and returns an upgrade for each cluster that needs one.
func (r *Renderer) PendingUpgrades(ctx context.Context, nodes []fleet.Server) ([]fleet.PendingUpgrade, error) {
	compare, err := r.newImageComparer(ctx, nodes)
	if err != nil {
		return nil, err
	}
	return compare.pendingUpgrades(nodes), nil
}

// imageComparer holds the settings that decide the images of all nodes.
type imageComparer struct {
	snap         *snapshot
	extensionsOf func(fleet.Server) []fleet.Extension
}

// newImageComparer reads the own extensions of all nodes, unless nodes holds only one.
func (r *Renderer) newImageComparer(ctx context.Context, nodes []fleet.Server) (c imageComparer, err error) {
	if c.snap, _, err = r.currentSnapshot(ctx); err != nil {
		return c, err
	}
	if len(nodes) == 1 {
		own, err := r.Store.ExtensionsOf(ctx, nodes[0])
		c.extensionsOf = func(fleet.Server) []fleet.Extension { return own }
		return c, err
	}

	uses, err := r.Store.ExtensionUses(ctx)
	byOwner := map[string][]fleet.ExtensionUse{}
	for _, u := range uses {
		byOwner[u.OwnerID] = append(byOwner[u.OwnerID], u)
	}
	c.extensionsOf = func(s fleet.Server) []fleet.Extension {
		return fleet.ExtensionsOf(s, slices.Concat(byOwner[s.Assignment.ClusterID], byOwner[s.ID]))
	}
	return c, err
}

func (c imageComparer) drift(s fleet.Server) fleet.ImageDrift {
	cluster, ok := c.snap.cluster(s.Assignment.ClusterID)
	if !ok || s.Assignment.Draft {
		return fleet.ImageDrift{}
	}

	wanted := fleet.WantedImage{OwnExtensions: fleet.ExtensionIDs(c.extensionsOf(s))}
	if installer := c.snap.configOf(s, cluster).InstallImage; installer != "" {
		if _, version := machineconfig.SplitImageVersion(installer); version != "" { // an upgrade refuses it otherwise
			wanted.Installer = installer
		}
	} else if id := cmp.Or(s.Assignment.SchematicID, cluster.SchematicID); id != "" {
		plain := c.snap.schematicIDs[id].plain
		wanted.SchematicName, wanted.PlainSchematic, wanted.Extensions = c.snap.Schematics[id].Name, plain.ID, plain.Extensions
	}
	return fleet.CompareImage(s.Image, wanted)
}

func (c imageComparer) pendingUpgrades(nodes []fleet.Server) (all []fleet.PendingUpgrade) {
	byCluster := map[string][]fleet.Server{}
	for _, s := range nodes {
		if s.ImageDrift = c.drift(s); !s.ImageDrift.IsZero() {
			name := c.snap.Clusters[s.Assignment.ClusterID].Name
			byCluster[name] = append(byCluster[name], s)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byCluster)) {
		all = append(all, fleet.PendingUpgrade{Cluster: name, Nodes: byCluster[name]})
	}
	return all
}

// pendingUpgrades returns the upgrades that the trial's nodes need after the change. If the nodes were queried, it reads their
// images again, and includes the upgrades that they needed before.
func (t *Trial) pendingUpgrades(ctx context.Context, queried bool) ([]fleet.PendingUpgrade, error) {
	before, err := t.owner.Renderer.newImageComparer(ctx, nil)
	if err != nil {
		return nil, err
	}
	after := imageComparer{t.after, before.extensionsOf}

	var nodes []fleet.Server
	for _, s := range t.servers {
		if remainsRunningNode(s) && (queried || !reflect.DeepEqual(before.drift(*s.before), after.drift(*s.after))) {
			nodes = append(nodes, *s.after)
		}
	}
	if queried && len(nodes) > 0 {
		err = t.owner.reloadImages(ctx, nodes)
	}
	return after.pendingUpgrades(nodes), err
}

func (ls *Layers) reloadImages(ctx context.Context, nodes []fleet.Server) error {
	filter, indexByID := store.ServerFilter{IncludeMissing: true, WithoutFacts: true}, map[string]int{}
	for i, s := range nodes {
		filter.IDs, indexByID[s.ID] = append(filter.IDs, s.ID), i
	}
	current, err := ls.Store.Servers(ctx, filter)
	for _, s := range current {
		nodes[indexByID[s.ID]].Image = s.Image
	}
	return err
}

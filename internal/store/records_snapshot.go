package store

import (
	"context"
	"maps"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Records is a consistent snapshot of all inputs of machine configs except the servers. It is shared: do not modify it.
type Records struct {
	Version    Version
	Clusters   map[string]fleet.Cluster // by id
	Configs    map[string]fleet.Config
	Schematics map[string]fleet.Schematic
	VSwitches  map[string]fleet.VSwitch
	Firewalls  map[string]fleet.Firewall // by cluster; their Network may be outdated
	layers     map[layerKey]fleet.Layer
	contents   map[string]fleet.Contents // by revision; immutable
}

type layerKey struct {
	scope fleet.Scope
	owner string
}

// Layer returns the layer in effect for an owner. It is empty if none was ever saved.
func (r *Records) Layer(scope fleet.Scope, owner string) fleet.Layer {
	if l, ok := r.layers[layerKey{scope, owner}]; ok {
		return l
	}
	return fleet.Layer{Scope: scope, OwnerID: owner}
}

// Layers returns the layers of a scope, or of all scopes for "", in no particular order.
func (r *Records) Layers(scope fleet.Scope) []fleet.Layer {
	var all []fleet.Layer
	for k, l := range r.layers {
		if scope == "" || k.scope == scope {
			all = append(all, l)
		}
	}
	return all
}

// Clone returns a copy that the caller may modify, to try a change.
func (r *Records) Clone() *Records {
	clone := *r
	clone.Clusters, clone.Configs, clone.layers = maps.Clone(r.Clusters), maps.Clone(r.Configs), maps.Clone(r.layers)
	clone.Schematics, clone.VSwitches = maps.Clone(r.Schematics), maps.Clone(r.VSwitches)
	clone.Firewalls = maps.Clone(r.Firewalls)
	return &clone
}

// SetContents replaces the contents of a layer in a clone. The layer keeps its revision.
func (r *Records) SetContents(scope fleet.Scope, owner string, c fleet.Contents) {
	l := r.Layer(scope, owner)
	l.Contents = c
	r.layers[layerKey{scope, owner}] = l
}

// FindCluster returns the cluster with this ID or name.
func (r *Records) FindCluster(ref string) (fleet.Cluster, error) {
	return findByRef(r.Clusters, ref, "cluster", func(c fleet.Cluster) string { return c.Name })
}

// FindConfig returns the config with this ID or name. An empty ref yields the zero value.
func (r *Records) FindConfig(ref string) (fleet.Config, error) {
	if ref == "" {
		return fleet.Config{}, nil
	}
	return findByRef(r.Configs, ref, "config", func(c fleet.Config) string { return c.Name })
}

// FindSchematic returns the schematic with this ID or name. An empty ref yields the zero value.
func (r *Records) FindSchematic(ref string) (fleet.Schematic, error) {
	if ref == "" {
		return fleet.Schematic{}, nil
	}
	return findByRef(r.Schematics, ref, "schematic", func(s fleet.Schematic) string { return s.Name })
}

func findByRef[T any](all map[string]T, ref, kind string, name func(T) string) (none T, err error) {
	if v, ok := all[ref]; ok {
		return v, nil
	}
	for _, v := range all {
		if name(v) == ref {
			return v, nil
		}
	}
	return none, notFoundError(kind, ref)
}

// Records reads a new snapshot. previous may be an earlier result; its contents are reused, so that only changed revisions are unsealed.
func (s *Store) Records(ctx context.Context, previous *Records) (*Records, error) {
	r := &Records{contents: map[string]fleet.Contents{}}
	if previous != nil {
		r.contents = previous.contents
	}
	err := s.readTx(ctx, func(q queryer) error { return s.readRecords(ctx, q, r) })
	if err != nil {
		return nil, s.wrapError("read the machine config inputs", err)
	}
	return r, nil
}

// readTx runs fn in a read-only transaction on one consistent snapshot.
func (s *Store) readTx(ctx context.Context, fn func(queryer) error) error {
	t, err := s.reader.begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = t.Rollback() }() // it wrote nothing
	return fn(t)
}

func (s *Store) readRecords(ctx context.Context, q queryer, r *Records) (err error) {
	if r.Version, err = readVersion(ctx, q); err != nil {
		return err
	}
	if r.Clusters, err = queryByID(ctx, q, s.clusterColumns, func(c fleet.Cluster) string { return c.ID }, "clusters"); err != nil {
		return err
	}
	if r.Schematics, err = queryByID(ctx, q, schematicColumns, func(c fleet.Schematic) string { return c.ID }, "schematics"); err != nil {
		return err
	}
	if r.VSwitches, err = queryByID(ctx, q, vswitchColumns, func(v fleet.VSwitch) string { return v.ID }, "vswitches"); err != nil {
		return err
	}
	if r.Firewalls, err = queryByID(ctx, q, firewallColumns, func(f fleet.Firewall) string { return f.ClusterID }, "firewalls"); err != nil {
		return err
	}
	if err := s.readLayers(ctx, q, r); err != nil {
		return err
	}
	r.Configs, err = queryByID(ctx, q, configTableColumns, func(c fleet.Config) string { return c.ID }, "configs")
	for id, c := range r.Configs {
		r.Configs[id] = withLayer(c, r.Layer(fleet.ScopeConfig, id))
	}
	return err
}

func queryByID[T any](ctx context.Context, q queryer, columnsOf func(*T) columns, id func(T) string, table string) (map[string]T, error) {
	all, err := selectAll(ctx, q, columnsOf, table)
	if err != nil {
		return nil, err
	}
	return lists.KeyBy(all, id), nil
}

// readLayers reads all layers, and the contents that are not cached yet.
func (s *Store) readLayers(ctx context.Context, q queryer, r *Records) error {
	layers, err := selectAll(ctx, q, layerColumns, "layers")
	if err != nil {
		return err
	}

	contents, unknown := map[string]fleet.Contents{}, map[string]bool{}
	for _, l := range layers {
		for _, revision := range []string{l.Revision, l.Draft} {
			if c, ok := r.contents[revision]; ok {
				contents[revision] = c
			} else if revision != "" {
				unknown[revision] = true
			}
		}
	}

	if err := s.readContents(ctx, q, unknown, contents); err != nil {
		return err
	}
	r.contents, r.layers = contents, make(map[layerKey]fleet.Layer, len(layers))
	for _, l := range layers {
		l.Contents = contents[l.Revision]
		r.layers[layerKey{l.Scope, l.OwnerID}] = l
	}
	return nil
}

// readContents reads a few revisions one by one. For many, it reads all current revisions and drafts in one query.
func (s *Store) readContents(ctx context.Context, q queryer, revisions map[string]bool, into map[string]fleet.Contents) error {
	const few = 20
	if len(revisions) > few {
		all, err := selectAll(ctx, q, s.contentsColumns, `config_contents WHERE revision IN (SELECT revision FROM layers) OR revision IN (SELECT draft FROM layers)`)
		for _, c := range all {
			into[c.revision] = c.Contents
		}
		return err
	}
	for revision := range revisions {
		found, err := selectAll(ctx, q, s.contentsColumns, `config_contents WHERE revision = $1`, revision)
		if err != nil {
			return err
		}
		for _, c := range found {
			into[revision] = c.Contents
		}
	}
	return nil
}

// ContentsOf returns the contents of a revision that is in effect or a draft.
func (r *Records) ContentsOf(revision string) (fleet.Contents, bool) {
	c, ok := r.contents[revision]
	return c, ok
}

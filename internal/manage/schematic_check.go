package manage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CheckSchematic reports which parts of a schematic a Talos version lacks. If version is empty, it checks the versions of the
// clusters that use the schematic, or else the newest version.
func (m *Manager) CheckSchematic(ctx context.Context, ref, version string) ([]client.SchematicReport, error) {
	s, err := m.Store.Schematic(ctx, ref)
	if err != nil {
		return nil, err
	}
	parts, err := imagefactory.ParseSchematic(s.YAML)
	if err != nil {
		return nil, err
	}

	versions := []string{m.Renderer.TalosRelease(ctx, version)}
	if version == "" {
		if versions, err = m.talosVersionsUsing(ctx, s.ID); err != nil {
			return nil, err
		}
	}

	users, err := m.schematicUsers(ctx, s.ID)
	if err != nil {
		return nil, err
	}
	var reports []client.SchematicReport
	for _, v := range versions {
		r, err := m.Factory.CheckSupport(ctx, parts, v)
		if err != nil {
			return nil, err
		}
		for _, u := range users {
			if strings.TrimPrefix(u.version, "v") == strings.TrimPrefix(v, "v") {
				r.UsedBy = append(r.UsedBy, u.name)
			}
		}
		reports = append(reports, r)
	}

	return reports, nil
}

// schematicUser is a cluster or a server that uses a schematic.
type schematicUser struct {
	name    string // "cluster prod", "server db-1"
	version string // Talos version
	servers []string
}

// schematicUsers returns the clusters, pools and servers that name a schematic. A cluster stands for its servers that have no schematic
// of their own.
func (m *Manager) schematicUsers(ctx context.Context, id string) ([]schematicUser, error) {
	if id == "" {
		return nil, nil
	}
	clusters, err := m.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}

	servers, err := m.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	pools, err := m.Store.WorkerGroups(ctx, "")
	if err != nil {
		return nil, err
	}
	var users []schematicUser
	for _, c := range clusters {
		for _, g := range pools {
			if g.ClusterID == c.ID && g.SchematicID == id {
				users = append(users, schematicUser{name: "node pool " + c.Name + "/" + g.Name, version: c.NextTalos()})
			}
		}
		u := schematicUser{name: "cluster " + c.Name, version: c.NextTalos()}
		for _, s := range servers {
			switch {
			case s.Assignment.ClusterID != c.ID:
			case s.Assignment.SchematicID == id:
				users = append(users, schematicUser{"server " + s.Name, c.NextTalos(), []string{s.ID}})
			case s.Assignment.SchematicID == "":
				u.servers = append(u.servers, s.ID)
			}
		}
		if c.SchematicID == id {
			users = append(users, u)
		}
	}

	return users, nil
}

// talosVersionsUsing returns the Talos versions that a schematic is used with, or the newest version if it is unused.
func (m *Manager) talosVersionsUsing(ctx context.Context, id string) ([]string, error) {
	users, err := m.schematicUsers(ctx, id)
	if err != nil {
		return nil, err
	}
	versions := map[string]bool{}
	for _, u := range users {
		versions[u.version] = true
	}
	if len(versions) == 0 {
		return []string{m.Renderer.NewestTalos(ctx)}, nil
	}
	return slices.Sorted(maps.Keys(versions)), nil
}

// CheckBuildable fails if the Talos version lacks a part of the schematic, or if the schematic has an overlay (for arm64 boards)
// and arch is amd64. An empty arch matches any. The check passes while the factory is unreachable or does not know the version;
// an install checks its image again before it starts.
func (m *Manager) CheckBuildable(ctx context.Context, subject, schematicID, version string, arch fleet.Architecture) error {
	if schematicID == "" {
		return nil
	}
	s, err := m.Store.Schematic(ctx, schematicID)
	if err != nil {
		return err
	}

	return m.CheckSchematicBuildable(ctx, subject, s, version, arch)
}

// CheckSchematicBuildable is like CheckBuildable, for a schematic that need not be saved.
func (m *Manager) CheckSchematicBuildable(ctx context.Context, subject string, s fleet.Schematic, version string, arch fleet.Architecture) error {
	parts, err := imagefactory.ParseSchematic(s.YAML)
	if err != nil {
		return err
	}
	subject += " with schematic " + s.Name

	if parts.Overlay.Name != "" && arch == fleet.AMD64 {
		return fleet.Errorf(fleet.Invalid, "%s: its overlay %s is for arm64 boards, but this is %s", subject, parts.Overlay.Name, arch).
			WithHint("use a schematic without an overlay")
	}
	r, err := m.Factory.CheckSupport(ctx, parts, version)
	switch fleet.KindOf(err) {
	case fleet.Unavailable, fleet.NotFound:
		m.Log.WarnContext(ctx, "extensions are not checked", "schematic", s.Name, "talos", version, "error", err)
		return nil
	}

	if err != nil {
		return err
	}
	return imagefactory.UnsupportedError(subject, r)
}

// CheckAssignmentBuildable runs CheckBuildable for the server's assignment after the change.
func (m *Manager) CheckAssignmentBuildable(ctx context.Context, ref string, change client.AssignmentChange) error {
	leaves := change.Cluster != nil && *change.Cluster == ""
	if change.Draft || leaves || change.Cluster == nil && change.Schematic == nil {
		return nil
	}
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return err
	}

	to := s.Assignment
	if change.Cluster != nil {
		to.ClusterID = *change.Cluster
	}
	if change.Schematic != nil {
		to.SchematicID = *change.Schematic
	}

	if to.ClusterID == "" {
		return nil // rejected later, by CheckAssignment
	}
	c, err := m.Store.Cluster(ctx, to.ClusterID)
	if err != nil {
		return err
	}
	versions := []string{c.NextTalos()}
	if s.IsNode() { // it gets the schematic with the version that it runs
		if cmp.Or(to.SchematicID, c.SchematicID) == cmp.Or(s.Assignment.SchematicID, c.SchematicID) {
			return nil
		}
		versions = append(versions, cmp.Or(s.TalosVersion, c.TalosVersion))
	}
	for _, version := range slices.Compact(versions) {
		if err := m.CheckBuildable(ctx, "server "+s.Name, cmp.Or(to.SchematicID, c.SchematicID), version, s.Architecture); err != nil {
			return err
		}
	}
	return nil
}

// checkClusterBuildable runs CheckBuildable for the schematics that a cluster change affects.
func (m *Manager) checkClusterBuildable(ctx context.Context, ref string, change client.ClusterChange) error {
	if change.TalosVersion == nil && change.Schematic == nil {
		return nil
	}
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return err
	}

	schematics := map[string]string{c.SchematicID: "cluster " + c.Name}
	if change.Schematic != nil {
		schematics = map[string]string{*change.Schematic: "cluster " + c.Name}
	}
	if change.TalosVersion != nil {
		c.TalosVersion = fleet.ReleaseTag(*change.TalosVersion)
		servers, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
		if err != nil {
			return err
		}
		for _, s := range servers { // servers may have their own schematics
			if id := s.Assignment.SchematicID; id != "" && schematics[id] == "" {
				schematics[id] = "server " + s.Name
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(schematics)) {
		if err := m.CheckBuildable(ctx, schematics[id], id, c.TalosVersion, ""); err != nil {
			return err
		}
	}
	return nil
}

package manage

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SchematicEdit describes a new or changed schematic. If both YAML and Parts are set, the parts are added to the YAML.
type SchematicEdit struct {
	Name   string               // "" keeps the name
	YAML   *string              // stored verbatim; nil keeps the YAML
	Parts  *fleet.Customization // extensions may omit their folder, as in "gvisor"
	BaseID string               // factory ID that the edit is based on; "" skips the conflict check
	// TalosVersion is the version in which extensions and overlays are looked up. If empty, the versions of the clusters that
	// use the schematic apply, or else the newest.
	TalosVersion string
	Unchecked    bool // do not check that the factory has the parts
}

// CreateSchematic stores a new schematic. The factory must accept it, it must not publish a secret, and its extensions and
// overlay must exist.
func (m *Manager) CreateSchematic(ctx context.Context, actor string, edit SchematicEdit) (fleet.Schematic, error) {
	s := fleet.Schematic{ID: fleet.NewID(), Name: edit.Name, CreatedAt: m.Now()}
	if err := fleet.CheckName("schematic", s.Name); err != nil {
		return s, err
	}
	var err error
	if s.YAML, err = m.buildSchematicYAML(ctx, s, edit); err != nil {
		return s, err
	}
	if s, err = m.Store.CreateSchematic(ctx, s); err != nil {
		return s, err
	}
	return s, m.Store.Audit(ctx, actor, "schematic.create", "schematic", s.ID, "created "+s.Name)
}

// UpdateSchematic changes a schematic. Running machines are not affected until their next install or upgrade. It fails while a
// server is being installed with the schematic, or if a cluster that uses it has a Talos version that lacks one of its parts.
func (m *Manager) UpdateSchematic(ctx context.Context, actor, ref string, edit SchematicEdit) (s fleet.Schematic, err error) {
	if s, err = m.Store.Schematic(ctx, ref); err != nil {
		return s, err
	}
	if edit.Name != "" {
		if err := fleet.CheckName("schematic", edit.Name); err != nil {
			return s, err
		}
	}

	old := s.YAML
	if edit.YAML != nil || edit.Parts != nil {
		if s.YAML, err = m.buildSchematicYAML(ctx, s, edit); err != nil { // calls the image factory, so do it before taking locks
			return s, err
		}
	}

	err = m.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		was, err := t.Records().FindSchematic(s.ID)
		if err != nil {
			return nil, err
		}
		if err := m.CheckSchematicChange(ctx, was, old, edit.BaseID, s.YAML); err != nil {
			return nil, err
		}
		s.Name = cmp.Or(edit.Name, was.Name)
		if err := rights.CheckRename(ctx, was.Name, s.Name); err != nil {
			return nil, err
		}
		return &patches.PendingWrite{Action: "change schematic " + was.Name, Write: func(e *store.Edit) error {
			if err := e.UpdateSchematic(ctx, s); err != nil {
				return err
			}
			return e.Audit(ctx, actor, "schematic.update", "schematic", s.ID, m.DescribeSchematicChange(was, s))
		}}, nil
	})
	if err == nil {
		m.RecordImageDrift(ctx, store.ServerFilter{})
	}
	return s, err
}

// CheckSchematicChange fails if the schematic has changed since its editor read it, or if an install is using it.
func (m *Manager) CheckSchematicChange(ctx context.Context, current fleet.Schematic, readYAML, baseID, newYAML string) error {
	if id := m.FactoryID(current.YAML); current.YAML != readYAML || baseID != "" && baseID != id {
		return fleet.Errorf(fleet.Conflict, "schematic %s was modified concurrently; it is now %.12s", current.Name, id).
			WithHint("review it again: %s", fleet.Command("schematic show", current.Name))
	}
	if m.FactoryID(newYAML) == m.FactoryID(current.YAML) {
		return nil
	}
	users, err := m.schematicUsers(ctx, current.ID)
	if err != nil {
		return err
	}
	busy, err := m.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, Active: true})
	if err != nil {
		return err
	}
	for _, o := range busy {
		if i := slices.IndexFunc(users, func(u schematicUser) bool { return slices.Contains(u.servers, o.ServerID) }); i >= 0 {
			return fleet.Errorf(fleet.Conflict, "schematic %s: a server of %s is being installed with it", current.Name, users[i].name).
				WithHint("wait for it, or cancel it first: %s", fleet.Command("operation cancel", o.ID))
		}
	}
	return nil
}

func (m *Manager) DescribeSchematicChange(old, s fleet.Schematic) string {
	text := "changed " + old.Name
	if s.Name != old.Name {
		text = "renamed " + old.Name + " to " + s.Name
	}
	if before, after := m.FactoryID(old.YAML), m.FactoryID(s.YAML); before != after {
		text += ": " + shortID(before) + " -> " + shortID(after)
	}
	return text
}

func shortID(id string) string { return id[:min(12, len(id))] }

// FactoryID returns the image factory's ID for a schematic, or "" for a schematic that an older release accepted and this one
// cannot parse.
func (m *Manager) FactoryID(yaml string) string {
	id, err := m.Factory.SchematicID(yaml)
	if err != nil {
		return ""
	}
	return id
}

// buildSchematicYAML returns the validated YAML for an edit.
func (m *Manager) buildSchematicYAML(ctx context.Context, s fleet.Schematic, edit SchematicEdit) (string, error) {
	text := ""
	if edit.YAML != nil {
		text = imagefactory.SplitKernelArgs(*edit.YAML)
	}
	if err := m.Factory.ValidateSchematic(text); err != nil {
		return "", err
	}

	versions := []string{m.Renderer.TalosRelease(ctx, edit.TalosVersion)}
	if edit.TalosVersion == "" {
		var err error
		if versions, err = m.talosVersionsUsing(ctx, s.ID); err != nil {
			return "", err
		}
	}

	if edit.Parts != nil {
		parts, err := imagefactory.ParseSchematic(text)
		if err != nil {
			return "", err
		}
		parts = parts.Merge(m.completeParts(ctx, *edit.Parts, versions[0]))
		if text, err = imagefactory.FormatSchematic(parts); err != nil {
			return "", err
		}
		if err := m.Factory.ValidateSchematic(text); err != nil {
			return "", err
		}
	}

	if edit.Unchecked {
		return text, nil
	}
	parts, err := imagefactory.ParseSchematic(text)
	if err != nil {
		return "", err
	}

	for _, version := range versions {
		r, err := m.Factory.CheckSupport(ctx, parts, version)
		if err != nil {
			return "", err
		}
		if err := imagefactory.UnsupportedError("schematic "+s.Name, r); err != nil {
			return "", err
		}
	}

	return text, nil
}

// completeParts adds the folder to official extension names and looks up the overlay's image. If the lookup fails, the image
// stays empty and the factory goes by the name.
func (m *Manager) completeParts(ctx context.Context, parts fleet.Customization, version string) fleet.Customization {
	parts.Extensions = slices.Clone(parts.Extensions)
	for i, name := range parts.Extensions {
		if name != "" && !strings.Contains(name, "/") {
			parts.Extensions[i] = "siderolabs/" + name
		}
	}
	if parts.Overlay.Name == "" || parts.Overlay.Image != "" {
		return parts
	}
	overlays, err := m.Factory.Overlays(ctx, version)
	if err != nil {
		return parts
	}
	for _, o := range overlays {
		if o.Name == parts.Overlay.Name {
			parts.Overlay.Image = o.Image
		}
	}
	return parts
}

// DeleteSchematic deletes a schematic. It fails if the schematic is in use.
func (m *Manager) DeleteSchematic(ctx context.Context, actor, ref string) error {
	s, err := m.Store.Schematic(ctx, ref)
	if err != nil {
		return err
	}
	if err := m.Store.RemoveSchematic(ctx, s.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "schematic.delete", "schematic", s.ID, "deleted "+s.Name)
}

// DuplicateSchematics maps each schematic's ID to the names of other schematics that produce the same images.
func (m *Manager) DuplicateSchematics(ctx context.Context) (map[string][]string, error) {
	all, err := m.Store.Schematics(ctx)
	if err != nil {
		return nil, err
	}
	byFactoryID := map[string][]fleet.Schematic{}
	for _, s := range all {
		if id := m.FactoryID(s.YAML); id != "" {
			byFactoryID[id] = append(byFactoryID[id], s)
		}
	}
	duplicates := map[string][]string{}
	for _, group := range byFactoryID {
		for _, s := range group {
			for _, other := range group {
				if other.ID != s.ID {
					duplicates[s.ID] = append(duplicates[s.ID], other.Name)
				}
			}
		}
	}
	return duplicates, nil
}

func (m *Manager) ParseCustomization(s fleet.Schematic) (fleet.Customization, error) {
	return imagefactory.ParseSchematic(s.YAML)
}

// SearchExtensions returns the official extensions of a Talos version whose name or description contains search, ignoring case.
// An empty version means the newest.
func (m *Manager) SearchExtensions(ctx context.Context, version, search string) (usedVersion string, found []client.Extension, err error) {
	usedVersion = m.versionOrNewest(ctx, version)
	all, err := m.Factory.Extensions(ctx, usedVersion)
	return usedVersion, slices.DeleteFunc(all, func(e client.Extension) bool { return !anyContainsFold(search, e.Name, e.Description) }), err
}

// SearchOverlays is like SearchExtensions, but matches the names and images of overlays.
func (m *Manager) SearchOverlays(ctx context.Context, version, search string) (usedVersion string, found []client.OfficialOverlay, err error) {
	usedVersion = m.versionOrNewest(ctx, version)
	all, err := m.Factory.Overlays(ctx, usedVersion)
	return usedVersion, slices.DeleteFunc(all, func(o client.OfficialOverlay) bool { return !anyContainsFold(search, o.Name, o.Image) }), err
}

func (m *Manager) versionOrNewest(ctx context.Context, version string) string {
	if version == "" {
		return m.Renderer.NewestTalos(ctx)
	}
	return m.Renderer.TalosRelease(ctx, version)
}

func anyContainsFold(search string, texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), strings.ToLower(search)) })
}

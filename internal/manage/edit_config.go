package manage

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// EditedPatchName names the patch in a server's layer that holds manual edits of its whole machine config. Each edit rewrites the patch.
const EditedPatchName = "edited"

// EditMachineConfig saves edits of a server's machine config as patches in the server's layer, so that the rendered config
// equals the edited text. It saves nothing and fails if a change is not allowed in a patch. It returns no patches if nothing
// differs.
func (m *Manager) EditMachineConfig(ctx context.Context, actor, ref string, e client.ConfigEdit) ([]fleet.Patch, error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return nil, err
	}
	wanted, err := m.editedConfig(ctx, s, e)
	if err != nil {
		return nil, err
	}

	layerRef := patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}
	layer, _, err := m.Layer(ctx, layerRef)
	if err != nil {
		return nil, err
	}
	contents := withoutEdits(layer)
	edits, err := m.patchesForEdit(ctx, s, layerRef, contents, wanted)
	if err != nil {
		return nil, err
	}
	for i := range edits {
		if edits[i].Text, err = extract.WithCommentsFrom(edits[i].Text, e.To, layer.PatchText(edits[i].Name)); err != nil {
			return nil, err
		}
	}
	contents.Patches = append(contents.Patches, edits...)

	opts := patches.SaveOptions{Reason: e.Why, Base: store.BaseRevision(layer), NextInstall: e.NextInstall}
	if e.DryRun {
		return edits, m.CheckSave(ctx, layerRef, contents, opts)
	}
	_, err = m.SetLayer(ctx, actor, layerRef, contents, opts)
	return edits, err
}

// PreviewConfigEdit returns the change that EditMachineConfig would save.
func (m *Manager) PreviewConfigEdit(ctx context.Context, ref string, e client.ConfigEdit) (change patches.LayerChange, err error) {
	s, err := m.Store.Server(ctx, ref)
	if err != nil {
		return change, err
	}
	e.DryRun = true
	edits, err := m.EditMachineConfig(ctx, "", s.ID, e)
	if err != nil {
		return change, err
	}

	change.LayerRef = patches.LayerRef{Scope: fleet.ScopeServer, Owner: s.ID}
	layer, _, err := m.Layer(ctx, change.LayerRef)
	change.Contents = withoutEdits(layer)
	change.Contents.Patches = append(change.Contents.Patches, edits...)
	return change, err
}

func withoutEdits(layer fleet.Layer) fleet.Contents {
	contents := layer.Clone()
	contents.Patches = slices.DeleteFunc(contents.Patches, func(p fleet.Patch) bool { return strings.TrimSuffix(p.Name, "-removed") == EditedPatchName })
	return contents
}

// editedConfig validates the edit and returns the edited config with its secrets restored.
func (m *Manager) editedConfig(ctx context.Context, s fleet.Server, e client.ConfigEdit) ([]byte, error) {
	if strings.TrimSpace(e.To) == "" {
		return nil, fleet.Errorf(fleet.Invalid, "the machine config is empty").WithHint("edit the output of `%s`", fleet.Command("machine-config show", s.Ref()))
	}
	if err := machineconfig.CheckConfigOrPatch([]byte(e.To)); err != nil {
		return nil, err
	}
	rendered, err := m.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return nil, err
	}
	redacted, err := patches.RedactedYAML(rendered)
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(e.From) != strings.TrimSpace(string(redacted)) {
		return nil, fleet.Errorf(fleet.Conflict, "the saved machine config of %s has changed since it was read", s.Name).WithHint("read it again: %s", fleet.Command("machine-config show", s.Ref()))
	}
	return patches.RestoreSecrets([]byte(e.To), redacted, rendered.YAML)
}

// patchesForEdit returns the patches that turn the config rendered from the given layer contents into wanted.
func (m *Manager) patchesForEdit(ctx context.Context, s fleet.Server, layerRef patches.LayerRef, contents fleet.Contents, wanted []byte) ([]fleet.Patch, error) {
	render := func(c fleet.Contents) (patches.ServerConfig, error) {
		return m.RenderWithChange(ctx, s, patches.Change{Layers: []patches.LayerChange{{LayerRef: layerRef, Contents: c}}})
	}
	base, err := render(contents)
	if err != nil {
		return nil, err
	}
	changes, err := extract.DiffSettings(base.YAML, wanted)
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		if c.SkipReason != "" {
			return nil, fleet.Errorf(fleet.Invalid, "%s\n%s", c.Text, c.SkipReason).WithHint("revert this change. For secrets and other patches: %s", fleet.Command("patch add", "server/"+s.Ref(), "NAME", "@FILE"))
		}
	}

	edits, err := extract.ToNamedPatches(EditedPatchName, changes)
	if err != nil || len(edits) == 0 {
		return nil, err
	}
	contents = contents.Clone()
	contents.Patches = append(contents.Patches, edits...)
	result, err := render(contents)
	if err != nil {
		return nil, err
	}
	remaining, err := extract.DiffSettings(result.YAML, wanted)
	if err != nil || len(remaining) == 0 {
		return edits, err
	}
	return nil, fleet.Errorf(fleet.Invalid, "no patch produces exactly this result: %s", remaining[0].Text).WithHint("express the change differently, or revert it")
}

package patches

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Edit modifies the contents of a layer. It may run more than once.
type Edit = func(*fleet.Contents) error

// AddPatchEdit inserts a patch at a 0-based index, or appends it if index is -1.
func AddPatchEdit(p fleet.Patch, index int) Edit {
	return func(c *fleet.Contents) error {
		if c.PatchIndex(p.Name) >= 0 {
			return fleet.Errorf(fleet.Conflict, "patch %q already exists", p.Name).WithHint("choose another name, or update that patch")
		}
		pos := index
		if pos < 0 || pos > len(c.Patches) {
			pos = len(c.Patches)
		}
		c.Patches = slices.Insert(c.Patches, pos, p)
		return nil
	}
}

// UpdatePatchEdit modifies a patch, which may include renaming it.
func UpdatePatchEdit(ref LayerRef, name string, change func(*fleet.Patch)) Edit {
	return editPatch(ref, name, func(c *fleet.Contents, i int) { change(&c.Patches[i]) })
}

func RemovePatchEdit(ref LayerRef, name string) Edit {
	return editPatch(ref, name, func(c *fleet.Contents, i int) { c.Patches = slices.Delete(c.Patches, i, i+1) })
}

// MovePatchEdit moves a patch to a 0-based index in the order of application. An index past the end moves it last.
func MovePatchEdit(ref LayerRef, name string, index int) Edit {
	return editPatch(ref, name, func(c *fleet.Contents, i int) {
		p := c.Patches[i]
		c.Patches = slices.Delete(c.Patches, i, i+1)
		c.Patches = slices.Insert(c.Patches, max(0, min(index, len(c.Patches))), p)
	})
}

func SetVariableEdit(name, value string) Edit {
	return func(c *fleet.Contents) error {
		if c.Variables == nil {
			c.Variables = map[string]string{}
		}
		c.Variables[name] = value
		return nil
	}
}

func UnsetVariableEdit(ref LayerRef, name string) Edit {
	return func(c *fleet.Contents) error {
		if _, ok := c.Variables[name]; !ok {
			return fleet.Errorf(fleet.NotFound, "%s %s has no variable %q", ref.Scope, ref.Owner, name).WithHint("its patches may use one from another scope")
		}
		delete(c.Variables, name)
		return nil
	}
}

func editPatch(ref LayerRef, name string, edit func(c *fleet.Contents, i int)) Edit {
	return func(c *fleet.Contents) error {
		i := c.PatchIndex(name)
		if i < 0 {
			return patchNotFoundError(ref, name, c)
		}
		edit(c, i)
		return nil
	}
}

func patchNotFoundError(ref LayerRef, name string, c *fleet.Contents) error {
	e := fleet.Errorf(fleet.NotFound, "%s %s has no patch %q", ref.Scope, ref.Owner, name)
	if len(c.Patches) == 0 {
		return e.WithHint("it has none")
	}
	names := lists.Map(c.Patches, func(p fleet.Patch) string { return p.Name })
	return e.WithHint("it has %s", fleet.JoinTruncated(names, maxNamesShown))
}

// PreviewEdit returns a layer's contents after an edit, without saving them. If draft is set and a draft exists, it edits the
// draft. The result contains secrets.
func (ls *Layers) PreviewEdit(ctx context.Context, ref LayerRef, draft bool, edit Edit) (c fleet.Contents, err error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return c, err
	}
	base, err := ls.contentsToEdit(ctx, snap, layer, SaveOptions{Draft: draft})
	if err != nil {
		return c, err
	}
	c = base.Clone()
	if err := edit(&c); err != nil {
		return c, err
	}
	if err := snap.admit(ctx, layer, &c, base, snap.Layer(layer.scope, layer.owner).Contents); err != nil {
		return c, err
	}
	return c, nil
}

// CheckLayer returns the error that saving c would return, without saving it.
func (ls *Layers) CheckLayer(ctx context.Context, ref LayerRef, c fleet.Contents) error {
	return ls.CheckSave(ctx, ref, c, SaveOptions{})
}

// CheckSave is like CheckLayer with save options.
func (ls *Layers) CheckSave(ctx context.Context, ref LayerRef, c fleet.Contents, opts SaveOptions) error {
	return ls.suggestOption(ctx, ls.dryRunSave(ctx, ref, c, opts), opts, ls.layerDryRun(ctx, ref, c))
}

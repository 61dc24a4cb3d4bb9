package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PreparedEdit holds new contents for a layer that were derived from its current contents and are not saved yet.
type PreparedEdit struct {
	// SchematicParts holds the parts that no patch can express. Add them to a schematic before saving: an image with extra parts
	// is harmless, but a missing part may not be.
	SchematicParts fleet.Customization

	ref            LayerRef
	base, contents fleet.Contents
	refusal        error // why the edit must not be saved
}

// CheckPrepared returns the error that SavePrepared would return, without saving.
func (ls *Layers) CheckPrepared(ctx context.Context, p *PreparedEdit, opts SaveOptions) error {
	if p.refusal != nil {
		return p.refusal
	}
	return ls.dryRunSave(ctx, p.ref, p.contents, opts)
}

// SavePrepared saves the contents, unless the layer has changed since they were prepared.
func (ls *Layers) SavePrepared(ctx context.Context, actor string, p *PreparedEdit, opts SaveOptions) (fleet.Layer, error) {
	if p.refusal != nil {
		return fleet.Layer{}, p.refusal
	}
	return ls.EditLayer(ctx, actor, p.ref, opts, func(current *fleet.Contents) error {
		if summarizeChanges(p.base, *current) != "" {
			return fleet.Errorf(fleet.Conflict, "%s %s was modified concurrently", p.ref.Scope, p.ref.Owner).WithHint("try again")
		}
		*current = p.contents
		return nil
	})
}

package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

// editMachineConfig saves edits of a whole machine config as patches.
func (a *api) editMachineConfig(ctx context.Context, in *struct {
	ByRef
	Body client.ConfigEdit
},
) (*body[client.List[client.Patch]], error) {
	edits, err := a.Manager.EditMachineConfig(ctx, access.Actor(ctx), in.Ref, in.Body)
	return respond(toList(edits, toPatch), err)
}

// previewEdit previews the apply that follows an edit, so that people can be asked before anything is saved.
func (a *api) previewEdit(ctx context.Context, in *struct {
	ByRef
	Body client.EditPreview
},
) (*body[client.OperationPreview], error) {
	change, err := a.Manager.PreviewConfigEdit(ctx, in.Ref, in.Body.Edit)
	if err != nil {
		return nil, err
	}
	options := verbInput{Body: &in.Body.Options}
	result, err := a.Operations.Preview(ctx, verb.ConfigApplyVerb().Kind, in.Ref, options.optionsJSON(), change)
	return respond(toOperationPreview(result), err)
}

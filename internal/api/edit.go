package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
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

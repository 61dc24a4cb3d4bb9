package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
)

// editMachineConfig keeps what somebody has changed in a whole machine config.
func (a *api) editMachineConfig(ctx context.Context, in *struct {
	ByRef
	Body client.ConfigEdit
},
) (*body[client.List[client.Patch]], error) {
	made, err := a.Manager.EditConfig(ctx, access.Actor(ctx), in.Ref, in.Body)
	return answer(items(made, patchOf), err)
}

package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// rolloutRoutes are what people want of a roll-out that runs.
func (a *api) rolloutRoutes(h huma.API) {
	add(a, h, "pause-operation", "POST /operations/{id}/pause", "Have a roll-out begin with no other node until it is resumed", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.after(ctx, in.ID, a.rollouts.Pause(ctx, access.Actor(ctx), in.ID))
	})
	add(a, h, "resume-operation", "POST /operations/{id}/resume", "Have a paused roll-out go on", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.after(ctx, in.ID, a.rollouts.Resume(ctx, access.Actor(ctx), in.ID))
	})
	add(a, h, "stop-operation", "POST /operations/{id}/stop", "Have a roll-out end when the nodes that are away are back", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.after(ctx, in.ID, a.rollouts.Stop(ctx, access.Actor(ctx), in.ID))
	})
	add(a, h, "leave-out", "POST /operations/{id}/leave-out", "Have a roll-out leave out a node that it has not begun with", a.leaveOut)
}

func (a *api) leaveOut(ctx context.Context, in *struct {
	ByID
	Body client.LeftOut
},
) (*body[client.Operation], error) {
	return a.after(ctx, in.ID, a.rollouts.LeaveOut(ctx, access.Actor(ctx), in.ID, in.Body.Node, in.Body.Why))
}

// rolled are the nodes of a roll-out.
func (a *api) rolled(ctx context.Context, o fleet.Operation) (all []client.Rolled, err error) {
	if !verb.Of(o.Kind).IsRollout() {
		return nil, nil
	}
	r, err := a.rollouts.State(ctx, o.ID)
	for _, n := range r.Nodes {
		turn := n.Turn
		if turn == rollout.TurnWaits {
			turn = "waiting"
		}
		all = append(all, client.Rolled{Name: n.Name, Turn: string(turn), Operation: n.Operation, Why: n.Why})
	}
	return all, err
}

package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

// rolloutRoutes registers the routes that control a running roll-out.
func (a *api) rolloutRoutes(h huma.API) {
	addRoute(a, h, "pause-operation", "POST /operations/{id}/pause", "Pause a rollout before its next node", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.operationAfterAction(ctx, in.ID, a.rollouts.Pause(ctx, access.Actor(ctx), in.ID))
	})
	addRoute(a, h, "resume-operation", "POST /operations/{id}/resume", "Resume a paused rollout", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.operationAfterAction(ctx, in.ID, a.rollouts.Resume(ctx, access.Actor(ctx), in.ID))
	})
	addRoute(a, h, "stop-operation", "POST /operations/{id}/stop", "Stop a rollout after its current nodes finish", func(ctx context.Context, in *ByID) (*body[client.Operation], error) {
		return a.operationAfterAction(ctx, in.ID, a.rollouts.Stop(ctx, access.Actor(ctx), in.ID))
	})
	addRoute(a, h, "leave-out", "POST /operations/{id}/leave-out", "Skip a pending node in a rollout", a.leaveOutNode)
}

func (a *api) leaveOutNode(ctx context.Context, in *struct {
	ByID
	Body client.LeftOut
},
) (*body[client.Operation], error) {
	return a.operationAfterAction(ctx, in.ID, a.rollouts.LeaveOut(ctx, access.Actor(ctx), in.ID, in.Body.Node, in.Body.Why))
}

// rolloutNodes returns the nodes of a roll-out, or nil for other operations.
func (a *api) rolloutNodes(ctx context.Context, o fleet.Operation) (all []client.Rolled, err error) {
	if !verb.ByKind(o.Kind).IsRollout() {
		return nil, nil
	}
	r, err := a.rollouts.State(ctx, o.ID)
	for _, n := range r.Nodes {
		status := n.Status
		if status == rollout.NodePending {
			status = "waiting"
		}
		all = append(all, client.Rolled{Name: n.Name, Node: n.NodeName(), Turn: string(status), Operation: n.OperationID, Why: n.Reason})
	}
	return all, err
}

package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) approvalRoutes(h huma.API) {
	addRoute(a, h, "show-approval", "GET /clusters/{ref}/approval", "Show whether a cluster requires approvals", a.showApproval)
	addRoute(a, h, "set-approval", "PUT /clusters/{ref}/approval", "Enable or disable approvals for a cluster", a.setApproval)
	addRoute(a, h, "continue-alone", "POST /operations/{id}/alone", "Override an approval (break-glass) and notify other users", a.continueAlone)
}

func (a *api) showApproval(ctx context.Context, in *ByRef) (*body[client.Approval], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return respond(a.Operations.ApprovalSetting(ctx, c.ID))
}

func (a *api) setApproval(ctx context.Context, in *struct {
	ByRef
	Body client.ApprovalChange
},
) (*body[client.Approval], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if err := a.Operations.RequireApproval(ctx, access.Actor(ctx), c, in.Body.Required); err != nil {
		return nil, err
	}
	return a.showApproval(ctx, &in.ByRef)
}

func (a *api) continueAlone(ctx context.Context, in *struct {
	ByID
	Body client.AloneReason
},
) (*body[client.Operation], error) {
	return a.operationAfterAction(ctx, in.ID, a.Operations.ContinueAlone(ctx, access.Actor(ctx), in.ID, in.Body.Reason))
}

// pendingApproval returns the yes that an operation asks for, or nil.
func (a *api) pendingApproval(ctx context.Context, o fleet.Operation) (*client.PendingApproval, error) {
	if !verb.AwaitsApproval(o) {
		return nil, nil
	}
	p, err := a.Operations.PendingApproval(ctx, o)
	return &client.PendingApproval{Requester: p.Requester, Approvers: p.Approvers, Own: p.Own}, err
}

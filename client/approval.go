package client

import (
	"context"
	"net/http"
)

// ApprovalChange is the request for SetApproval.
type ApprovalChange struct {
	Required bool `json:"required" doc:"operations that delete data or remove a control plane require approval"`
}

// Approval is whether a cluster requires a second person's yes.
type Approval struct {
	ApprovalChange
	Administrators []string `json:"administrators,omitempty" doc:"users who can approve any operation"`
	Warnings       []string `json:"warnings,omitempty" doc:"problems that prevent approvals"`
}

// PendingApproval is the yes that an operation waits for.
type PendingApproval struct {
	Requester string   `json:"requester" doc:"user who requested the operation and cannot approve it"`
	Approvers []string `json:"approvers,omitempty" doc:"users who can approve"`
	Own       bool     `json:"own,omitempty" doc:"you are the requester"`
}

// Approval returns whether a cluster requires a second person's yes.
func (c *Client) Approval(ctx context.Context, cluster string) (Approval, error) {
	return call[Approval](ctx, c, http.MethodGet, apiPath("/clusters/%s/approval", cluster), nil, nil)
}

// SetApproval switches the approvals of a cluster on or off. Switching them off is refused until a second person has said yes.
func (c *Client) SetApproval(ctx context.Context, cluster string, required bool) (Approval, error) {
	return call[Approval](ctx, c, http.MethodPut, apiPath("/clusters/%s/approval", cluster), nil, ApprovalChange{required})
}

// AloneReason is the request for ContinueAlone.
type AloneReason struct {
	Reason string `json:"reason" doc:"reason for the break-glass override, up to 500 characters; visible to other users"`
}

// ContinueAlone lets an operation of yours go on without the second person that it waits for. All others are told.
func (c *Client) ContinueAlone(ctx context.Context, id, reason string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/alone", id), nil, AloneReason{reason})
}

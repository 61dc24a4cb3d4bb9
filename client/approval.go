package client

import (
	"context"
	"net/http"
)

// ApprovalChange is the request for SetApproval.
type ApprovalChange struct {
	Required bool `json:"required" doc:"what loses data or takes a control plane away needs a second person's yes"`
}

// Approval is whether a cluster requires a second person's yes.
type Approval struct {
	ApprovalChange
	Administrators []string `json:"administrators,omitempty" doc:"the people who may say yes to everything"`
	Warnings       []string `json:"warnings,omitempty" doc:"what keeps approvals from working"`
}

// PendingApproval is the yes that an operation waits for.
type PendingApproval struct {
	Requester string   `json:"requester" doc:"the person who asks, and whose yes does not count"`
	Approvers []string `json:"approvers,omitempty" doc:"the people who may say yes"`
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
	Reason string `json:"reason" doc:"why it cannot wait for a second person, in at most 500 characters; all others read it"`
}

// ContinueAlone lets an operation of yours go on without the second person that it waits for. All others are told.
func (c *Client) ContinueAlone(ctx context.Context, id, reason string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/alone", id), nil, AloneReason{reason})
}

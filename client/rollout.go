package client

import (
	"context"
	"net/http"
)

// Rolled is the progress of one node in a roll-out. A roll-out runs an operation on the nodes of a cluster, one after another.
type Rolled struct {
	Name      string `json:"name" doc:"name of its server"`
	Node      string `json:"node,omitempty" doc:"name of the node, if it differs"`
	Turn      string `json:"turn" enum:"waiting,under way,done,failed,left out"`
	Operation string `json:"operation,omitempty" doc:"id of the operation on this node"`
	Why       string `json:"why,omitempty" doc:"why it failed or was skipped"`
}

// PauseOperation keeps a roll-out from starting on further nodes until it is resumed.
func (c *Client) PauseOperation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/pause", id), nil, nil)
}

// ResumeOperation resumes a paused roll-out.
func (c *Client) ResumeOperation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/resume", id), nil, nil)
}

// StopOperation ends a roll-out once the nodes in progress are back.
func (c *Client) StopOperation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/stop", id), nil, nil)
}

// LeftOut is the request for LeaveOut.
type LeftOut struct {
	Node string `json:"node" minLength:"1" doc:"its name, or the name, address or id of its server"`
	Why  string `json:"why,omitempty" doc:"reason to record in the rollout"`
}

// LeaveOut excludes a node from a roll-out that has not started on it yet.
func (c *Client) LeaveOut(ctx context.Context, id string, node LeftOut) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/leave-out", id), nil, node)
}

// Blocker is an operation that cannot go on without a person: it asks a question, or is a paused roll-out with no node in progress.
type Blocker struct {
	Operation Operation `json:"operation" doc:"without its steps"`
	PausedBy  string    `json:"pausedBy,omitempty" doc:"absent if it needs input"`
	Blocks    []string  `json:"blocks" nullable:"false" doc:"its own id, and the ids of the operations that it blocks"`
}

// Blockers lists the operations that need a person.
func (c *Client) Blockers(ctx context.Context) (List[Blocker], error) {
	return call[List[Blocker]](ctx, c, http.MethodGet, apiPath("/operations/blockers"), nil, nil)
}

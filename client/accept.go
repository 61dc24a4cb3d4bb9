package client

import (
	"context"
	"net/http"
)

// Accept is the request for AcceptRunning and PreviewAccept. It selects the layer that gets the patches.
type Accept struct {
	Layer string `json:"layer,omitempty" enum:"cluster,role,server" doc:"layer to save the patch in; absent: the broadest layer whose nodes all run the same config"`
}

// Accepted describes how a node's running config differs from its settings, and the patches that record the difference.
type Accepted struct {
	Server   Ref             `json:"server"`
	Layers   []AcceptedLayer `json:"layers" nullable:"false" doc:"layers that can hold the patches; the first is used"`
	Patches  []Patch         `json:"patches" nullable:"false" doc:"empty if there is nothing to accept"`
	Settings []string        `json:"settings" nullable:"false" doc:"each accepted change, from the configured to the running value"`
	Left     []string        `json:"left,omitempty" doc:"differences that no patch covers, with the reason"`
}

// AcceptedLayer is a layer that can take the patches without changing any node.
type AcceptedLayer struct {
	LayerRef
	Nodes int `json:"nodes" doc:"number of nodes in this layer; all run the same config"`
}

// AcceptRunning adds the drift of a node's running config to its settings, as a patch. The node is not changed.
func (c *Client) AcceptRunning(ctx context.Context, server string, a Accept) (Accepted, error) {
	return call[Accepted](ctx, c, http.MethodPost, apiPath("/servers/%s/accept", server), nil, a)
}

// PreviewAccept returns the patches that AcceptRunning would save, and the layers they fit into.
func (c *Client) PreviewAccept(ctx context.Context, server string, a Accept) (Accepted, error) {
	return call[Accepted](ctx, c, http.MethodPost, apiPath("/servers/%s/accept/preview", server), nil, a)
}

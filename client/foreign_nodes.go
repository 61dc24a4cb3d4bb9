package client

import (
	"context"
	"net/http"
)

// ForeignNode is a server that is, or may be, a node of a cluster that the manager does not know.
type ForeignNode struct {
	Server Ref  `json:"server"`
	Silent bool `json:"silent,omitempty" doc:"its Talos API port times out: it is powered off, or a firewall may hide a node"`
}

// FindForeignNodes returns the servers that are not nodes of the manager's clusters, but where a configured Talos answers or may
// be hidden. It changes nothing.
func (c *Client) FindForeignNodes(ctx context.Context) (List[ForeignNode], error) {
	return call[List[ForeignNode]](ctx, c, http.MethodPost, apiPath("/servers/find-foreign-nodes"), nil, nil)
}

package client

import (
	"context"
	"net/http"
)

// FindForeignNodes returns the servers that are in none of the manager's clusters, but where a configured Talos answers. It
// changes nothing. It misses nodes that are off or behind a firewall.
func (c *Client) FindForeignNodes(ctx context.Context) (l List[Ref], err error) {
	return l, c.call(ctx, http.MethodPost, apiPath("/servers/find-foreign-nodes"), nil, nil, &l)
}

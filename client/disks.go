package client

import (
	"context"
	"net/http"
	"time"
)

// DiskWindow is the time until which a server may unlock its encrypted disks from any address.
type DiskWindow struct {
	Until time.Time `json:"until"`
}

// OpenDisks lets a server unlock its encrypted disks from any address for a duration such as "1h". It can always unlock them
// from its own addresses.
func (c *Client) OpenDisks(ctx context.Context, server, duration string) (DiskWindow, error) {
	return call[DiskWindow](ctx, c, http.MethodPost, apiPath("/servers/%s/disk-window", server), nil, map[string]string{"lasts": duration})
}

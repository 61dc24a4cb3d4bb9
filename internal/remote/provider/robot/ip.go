package robot

import (
	"context"
	"net/url"
)

// IP is a single IPv4 address with the values that a static configuration needs.
type IP struct {
	IP      string      `json:"ip"`
	Gateway string      `json:"gateway"`
	Mask    flexibleInt `json:"mask"` // prefix length
	Locked  bool        `json:"locked"`
}

// IP fetches one address; listings lack the gateway and mask. Locked means that Hetzner has cut the address off.
func (c *Client) IP(ctx context.Context, address string) (IP, error) {
	var resp struct {
		IP IP `json:"ip"`
	}
	err := c.get(ctx, "/ip/"+url.PathEscape(address), &resp)
	return resp.IP, err
}

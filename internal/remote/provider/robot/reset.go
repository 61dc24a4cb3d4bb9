package robot

import (
	"context"
	"net/url"
	"slices"
)

// The reset types that a program may use. "man" calls a technician and is left out on purpose.
const (
	ResetSoftware  = "sw"         // Ctrl-Alt-Del; an operating system may ignore it
	ResetHardware  = "hw"         // the reset button; does nothing on a server that is off
	ResetPower     = "power"      // the power button: ACPI shutdown if on, power on if off
	ResetPowerLong = "power_long" // forced off, and stays off
)

// ResetOptions lists a server's reset types and its power state: "running", "shut off" or "not supported".
type ResetOptions struct {
	Types  lenientStrings `json:"type"`
	Status string         `json:"operating_status"`
}

// Offers reports whether the server supports a reset type.
func (r ResetOptions) Offers(kind string) bool { return slices.Contains(r.Types, kind) }

type resetResponse struct {
	Reset ResetOptions `json:"reset"`
}

func (c *Client) ResetOptions(ctx context.Context, number int64) (ResetOptions, error) {
	var resp resetResponse
	err := c.get(ctx, resourcePath("/reset", number), &resp)
	return resp.Reset, err
}

// Reset orders a reset. The response takes about 3 s and confirms only that the order was accepted.
func (c *Client) Reset(ctx context.Context, number int64, kind string) error {
	return c.post(ctx, resourcePath("/reset", number), url.Values{"type": {kind}}, &resetResponse{})
}

// Wake sends a wake-on-LAN packet; Robot allows ten an hour. It starts a server that is off, if its board supports that.
func (c *Client) Wake(ctx context.Context, number int64) error {
	return c.post(ctx, resourcePath("/wol", number), nil, nil)
}

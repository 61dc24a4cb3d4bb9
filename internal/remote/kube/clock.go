package kube

import (
	"context"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ClockOffset returns how far the API server's clock is ahead of ours, to about a second. It reads the Date header, which a
// refusal has too. Talos' own call for the time fails without a time server, which is just when a clock is wrong.
func (c *Cluster) ClockOffset(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.host+"/version", nil)
	if err != nil {
		return 0, err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return 0, c.wrapError(ctx, err, "get the time")
	}
	defer resp.Body.Close()

	theirs, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return 0, fleet.Errorf(fleet.Unavailable, "get the time: the response from %s has no date", c.host)
	}
	return time.Until(theirs), nil
}

package robot

import (
	"context"
	"net/http"
	"net/url"
)

// Key is a public SSH key of the account. Its identity is the fingerprint: MD5, lower-case hex with colons.
type Key struct {
	Name        string `json:"name"`
	Fingerprint string `json:"fingerprint"`
}

type keyResponse struct {
	Key Key `json:"key"`
}

// Check verifies the login. An account without keys answers 404, which also proves that it works.
func (c *Client) Check(ctx context.Context) error {
	err := c.do(ctx, request{method: http.MethodGet, path: "/key", into: &[]keyResponse{}, manualCheck: true})
	if hasCode(err, "NOT_FOUND") {
		return nil
	}
	return err
}

// HasKey reports whether the account has a key with this MD5 fingerprint.
func (c *Client) HasKey(ctx context.Context, fingerprint string) (bool, error) {
	err := c.get(ctx, "/key/"+fingerprint, &keyResponse{})
	if hasCode(err, "NOT_FOUND") {
		return false, nil
	}
	return err == nil, err
}

// CreateKey uploads a key in the format of authorized_keys.
func (c *Client) CreateKey(ctx context.Context, name, data string) error {
	return c.post(ctx, "/key", url.Values{"name": {name}, "data": {data}}, &keyResponse{})
}

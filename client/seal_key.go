package client

import (
	"context"
	"net/http"
)

// SealKey describes the key that encrypts secrets in the database. The key itself is never returned.
type SealKey struct {
	ID     string `json:"id" doc:"public identifier of the key"`
	Place  string `json:"place" doc:"where the key is stored"`
	Sealed int    `json:"sealed" doc:"number of secrets that were just encrypted with it"`
}

// ChangeSealKey re-encrypts all secrets in the database with a new key, while the manager keeps running.
func (c *Client) ChangeSealKey(ctx context.Context) (SealKey, error) {
	return call[SealKey](ctx, c, http.MethodPost, apiPath("/seal-key"), nil, nil)
}

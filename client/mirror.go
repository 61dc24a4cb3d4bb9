package client

import (
	"context"
	"net/http"
	"time"
)

// MirrorStatus is the status of the manager's registry mirror.
type MirrorStatus struct {
	Registries []MirrorRegistry `json:"registries" nullable:"false" doc:"cached registries"`
	Bytes      int64            `json:"bytes" doc:"bytes on disk"`
	MaxBytes   int64            `json:"maxBytes"`
	Given      int64            `json:"given" doc:"bytes served to nodes"`
	Fetched    int64            `json:"fetched" doc:"bytes fetched from registries"`
	Images     []MirrorImage    `json:"images" nullable:"false" doc:"most recently requested first"`
	Strangers  []MirrorStranger `json:"strangers" nullable:"false" doc:"clients that were rejected because no node has their address"`
}

// MirrorRegistry is a mirrored registry.
type MirrorRegistry struct {
	Name string `json:"name" doc:"as in image names, such as ghcr.io"`
	URL  string `json:"url" doc:"URL of the registry"`
}

// MirrorImage holds the statistics for all tags of one image.
type MirrorImage struct {
	Name     string    `json:"name" doc:"without a tag"`
	Tags     []string  `json:"tags" nullable:"false" doc:"tags that nodes requested, most recent first"`
	Given    int64     `json:"given" doc:"bytes served to nodes"`
	Fetched  int64     `json:"fetched" doc:"bytes fetched from the registry"`
	Last     time.Time `json:"last" doc:"time of the last request"`
	Lacked   string    `json:"lacked,omitempty" doc:"why the last request failed; absent: it succeeded"`
	LackedAt time.Time `json:"lackedAt,omitzero"`
}

// MirrorStranger is a client that the mirror rejected because no node has its address.
type MirrorStranger struct {
	Address  string    `json:"address"`
	Requests int64     `json:"requests"`
	Last     time.Time `json:"last"`
}

// Mirror returns the status of the registry mirror, including the images that it served or failed to serve.
func (c *Client) Mirror(ctx context.Context) (MirrorStatus, error) {
	return call[MirrorStatus](ctx, c, http.MethodGet, apiPath("/mirror"), nil, nil)
}

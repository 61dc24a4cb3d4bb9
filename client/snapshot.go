package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"
)

// EtcdSnapshot describes a copy of a cluster's etcd database. The manager keeps it for 14 days.
type EtcdSnapshot struct {
	ID       string    `json:"id"`
	Source   string    `json:"source" doc:"the server that it was taken from, or the name of the uploaded file"`
	Revision int64     `json:"revision" doc:"etcd revision; higher is newer"`
	Size     int64     `json:"size" doc:"bytes"`
	MadeAt   time.Time `json:"madeAt"`
	TakenAt  time.Time `json:"takenAt,omitzero" doc:"when its data was current; absent: unknown"`
}

// EtcdSnapshots lists a cluster's snapshots, newest first.
func (c *Client) EtcdSnapshots(ctx context.Context, cluster string) (List[EtcdSnapshot], error) {
	return call[List[EtcdSnapshot]](ctx, c, http.MethodGet, apiPath("/clusters/%s/etcd/snapshots", cluster), nil, nil)
}

// TakeEtcdSnapshot uploads a snapshot to recover the cluster from; it does not create one. file is the snapshot's file name.
// Incomplete snapshots and snapshots of another cluster are rejected.
func (c *Client) TakeEtcdSnapshot(ctx context.Context, cluster, file string, data io.Reader) (EtcdSnapshot, error) {
	return c.UploadEtcdSnapshot(ctx, cluster, file, time.Time{}, data)
}

// UploadEtcdSnapshot is like TakeEtcdSnapshot for a snapshot whose age is known.
func (c *Client) UploadEtcdSnapshot(
	ctx context.Context, cluster, file string, takenAt time.Time, data io.Reader,
) (EtcdSnapshot, error) {
	q := queryParams{}.add("file", file)
	if !takenAt.IsZero() {
		q = q.add("takenAt", takenAt.UTC().Format(time.RFC3339))
	}
	return call[EtcdSnapshot](ctx, c, http.MethodPost, apiPath("/clusters/%s/etcd/snapshots", cluster), url.Values(q), data)
}

// ReadEtcdSnapshot downloads a snapshot into w. The snapshot contains the cluster's secrets.
func (c *Client) ReadEtcdSnapshot(ctx context.Context, cluster, id string, w io.Writer) error {
	return c.download(ctx, apiPath("/clusters/%s/etcd/snapshots/%s", cluster, id), nil, w)
}

// download streams a response, which may not fit into memory.
func (c *Client) download(ctx context.Context, path string, query url.Values, w io.Writer) error {
	resp, err := c.send(ctx, http.MethodGet, path, query, nil, http.Header{})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return c.transportError(ctx, err)
	}
	return nil
}

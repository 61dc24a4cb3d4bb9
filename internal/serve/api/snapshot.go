package api

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) snapshotRoutes(h huma.API) {
	data := binaryContent()
	addRoute(a, h, "list-etcd-snapshots", "GET /clusters/{ref}/etcd/snapshots", "List the stored etcd snapshots of a cluster, newest first", a.listSnapshots)
	addRoute(a, h, "take-etcd-snapshot", "POST /clusters/{ref}/etcd/snapshots", "Upload an etcd snapshot to recover the cluster from", a.uploadSnapshot, statusCreated, func(o *huma.Operation) {
		o.RequestBody = &huma.RequestBody{Required: true, Content: data}
	})
	addRoute(a, h, "get-etcd-snapshot", "GET /clusters/{ref}/etcd/snapshots/{id}", "Download an etcd snapshot, including its secrets", a.downloadSnapshot, func(o *huma.Operation) {
		o.Responses["200"] = &huma.Response{Description: "OK", Content: data}
	})
}

func binaryContent() map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}}}
}

func (a *api) listSnapshots(ctx context.Context, in *ByRef) (*body[client.List[client.EtcdSnapshot]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.store.EtcdSnapshots(ctx, c.ID)
	return respond(toList(all, toSnapshot), err)
}

func toSnapshot(s fleet.EtcdSnapshot) client.EtcdSnapshot {
	return client.EtcdSnapshot{ID: s.ID, Source: s.Source, Revision: s.Revision, Size: s.Size, MadeAt: s.MadeAt, TakenAt: s.TakenAt}
}

// uploadInput is a request whose body is streamed, because it may not fit into memory.
type uploadInput struct {
	ByRef
	File    string    `query:"file" maxLength:"200" doc:"name of the file"`
	TakenAt time.Time `query:"takenAt" doc:"when the snapshot was taken, if known"`
	data    io.Reader
}

// Resolve implements huma.Resolver.
func (in *uploadInput) Resolve(c huma.Context) []error {
	in.data = c.BodyReader()
	return nil
}

func (a *api) uploadSnapshot(ctx context.Context, in *uploadInput) (*body[client.EtcdSnapshot], error) {
	s, err := a.ClusterOps.ImportSnapshot(ctx, access.Actor(ctx), in.Ref, in.File, in.TakenAt, in.data)
	return respond(toSnapshot(s), err)
}

func (a *api) downloadSnapshot(ctx context.Context, in *struct {
	ByRef
	ByID
},
) (*huma.StreamResponse, error) {
	s, data, err := a.ClusterOps.ReadSnapshot(ctx, access.Actor(ctx), in.Ref, in.ID)
	if err != nil {
		return nil, err
	}

	return a.fileResponse("snapshot "+s.ID, s.Size, io.NopCloser(data)), nil
}

// fileResponse streams a file, which may not fit into memory.
func (a *api) fileResponse(name string, size int64, data io.ReadCloser) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(h huma.Context) {
		defer data.Close()
		_, w := humago.Unwrap(h)
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10)) // lets the client detect truncation
		if _, err := io.Copy(w, data); err != nil {
			a.Log.Warn("a download was interrupted", "file", name, "error", err)
		}
	}}
}

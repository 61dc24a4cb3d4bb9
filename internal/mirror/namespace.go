package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/distribution/distribution/v3"
	"github.com/distribution/distribution/v3/manifest/manifestlist"
	"github.com/distribution/distribution/v3/manifest/schema2"
	"github.com/distribution/distribution/v3/registry/api/errcode"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// manifestTypes are the media types that distribution can serve.
var manifestTypes = []string{v1.MediaTypeImageIndex, v1.MediaTypeImageManifest, manifestlist.MediaTypeManifestList, schema2.MediaTypeManifest}

const maxManifestSize = 4 << 20 // the same limit as in distribution

// namespace exposes an upstream registry to distribution. Unsupported calls go to the embedded empty, read-only registry.
type namespace struct {
	distribution.Namespace
	upstream *upstream
}

// Repository implements distribution.Namespace.
func (n namespace) Repository(ctx context.Context, named reference.Named) (distribution.Repository, error) {
	local, err := n.Namespace.Repository(ctx, named)
	return repository{local, upstreamRepo{n.upstream, named.Name()}}, err
}

type repository struct {
	distribution.Repository
	repo upstreamRepo
}

// Manifests implements distribution.Repository.
func (r repository) Manifests(ctx context.Context, o ...distribution.ManifestServiceOption) (distribution.ManifestService, error) {
	local, err := r.Repository.Manifests(ctx, o...)
	return manifestService{local, r.repo}, err
}

// Blobs implements distribution.Repository.
func (r repository) Blobs(ctx context.Context) distribution.BlobStore {
	return blobStore{r.Repository.Blobs(ctx), r.repo}
}

// Tags implements distribution.Repository.
func (r repository) Tags(ctx context.Context) distribution.TagService {
	return tagService{r.Repository.Tags(ctx), r.repo}
}

// upstreamRepo is one repository of an upstream registry.
type upstreamRepo struct {
	upstream *upstream
	name     string
}

// String returns the image name as it appears in a pod spec.
func (i upstreamRepo) String() string { return i.upstream.Name + "/" + i.name }

// contentURL returns the upstream URL of a manifest, blob or list of referrers.
func (i upstreamRepo) contentURL(kind string, d digest.Digest) string {
	return i.upstream.URL + "/v2/" + i.name + "/" + kind + "/" + d.String()
}

// reportFailure records a failed request in the catalog and converts err to a registry error.
func (i upstreamRepo) reportFailure(err error, notFoundCode errcode.ErrorCode) error {
	if errors.Is(err, context.Canceled) {
		return err // the client is gone
	}
	i.upstream.mirror.catalog.recordFailure(i.String(), err.Error(), i.upstream.mirror.Now())
	code := errcode.ErrorCodeUnavailable
	switch fleet.KindOf(err) {
	case fleet.NotFound:
		code = notFoundCode
	case fleet.Forbidden:
		code = errcode.ErrorCodeDenied
	}
	return code.WithMessage(err.Error())
}

type manifestService struct {
	distribution.ManifestService
	repo upstreamRepo
}

// Get implements distribution.ManifestService.
func (m manifestService) Get(ctx context.Context, d digest.Digest, _ ...distribution.ManifestServiceOption) (distribution.Manifest, error) {
	if d.Algorithm() != digest.SHA256 {
		return nil, errcode.ErrorCodeUnsupported.WithMessage("this mirror knows digests of sha256 only")
	}
	text, err := m.repo.upstream.mirror.Files.ReadFile(ctx, m.repo.contentURL("manifests", d), d.Encoded(), maxManifestSize)
	if err != nil {
		return nil, m.repo.reportFailure(err, errcode.ErrorCodeManifestUnknown)
	}
	m.repo.upstream.mirror.catalog.recordServed(m.repo.String(), int64(len(text)), m.repo.upstream.mirror.Now())
	manifest, _, err := distribution.UnmarshalManifest(manifestMediaType(text), text)
	return manifest, err
}

// Exists implements distribution.ManifestService.
func (m manifestService) Exists(ctx context.Context, d digest.Digest) (bool, error) {
	_, err := m.Get(ctx, d)
	return err == nil, err
}

// manifestMediaType returns a manifest's declared media type, or infers it from its fields.
func manifestMediaType(manifest []byte) string {
	var m struct {
		MediaType string            `json:"mediaType"`
		Manifests []json.RawMessage `json:"manifests"`
	}
	switch err := json.Unmarshal(manifest, &m); {
	case err == nil && m.MediaType != "":
		return m.MediaType
	case m.Manifests != nil:
		return v1.MediaTypeImageIndex
	}
	return v1.MediaTypeImageManifest
}

type blobStore struct {
	distribution.BlobStore
	repo upstreamRepo
}

// Stat returns the size of a blob. It also starts the download.
func (b blobStore) Stat(ctx context.Context, d digest.Digest) (v1.Descriptor, error) {
	if d.Algorithm() != digest.SHA256 {
		return v1.Descriptor{}, errcode.ErrorCodeUnsupported.WithMessage("this mirror knows digests of sha256 only")
	}
	size, err := b.repo.upstream.mirror.Files.FileSize(ctx, b.repo.contentURL("blobs", d), d.Encoded())
	if err != nil {
		return v1.Descriptor{}, b.repo.reportFailure(err, errcode.ErrorCodeBlobUnknown)
	}
	return v1.Descriptor{MediaType: "application/octet-stream", Digest: d, Size: size}, nil
}

// ServeBlob serves a blob, even while it is still being downloaded.
func (b blobStore) ServeBlob(ctx context.Context, w http.ResponseWriter, r *http.Request, d digest.Digest) error {
	if own, ok := ctx.Value(responseWriterKey{}).(http.ResponseWriter); ok {
		w = own
	}
	w.Header().Set("Docker-Content-Digest", d.String())
	w.Header().Set("ETag", `"`+d.String()+`"`)
	m, counted := b.repo.upstream.mirror, &countingWriter{ResponseWriter: w}
	defer func() { m.catalog.recordServed(b.repo.String(), counted.n, m.Now()) }()
	m.Files.ServeFile(counted, r, b.repo.contentURL("blobs", d), d.Encoded())
	return nil
}

type countingWriter struct {
	http.ResponseWriter
	n int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p)
	c.n += int64(n)
	return n, err
}

// Unwrap supports http.ResponseController.
func (c *countingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

type tagService struct {
	distribution.TagService
	repo upstreamRepo
}

// Get returns the descriptor that a tag currently points to.
func (t tagService) Get(ctx context.Context, tag string) (v1.Descriptor, error) {
	d, err := t.repo.resolveTag(ctx, tag)
	if err != nil {
		return d, t.repo.reportFailure(err, errcode.ErrorCodeManifestUnknown)
	}
	return d, nil
}

// List returns up to limit tags that sort after last. It returns io.EOF with the final page.
func (t tagService) List(ctx context.Context, limit int, last string) ([]string, error) {
	all, err := t.repo.listTags(ctx)
	if err != nil {
		return nil, t.repo.reportFailure(err, errcode.ErrorCodeNameUnknown)
	}
	slices.Sort(all)
	all = slices.DeleteFunc(all, func(tag string) bool { return strings.Compare(tag, last) <= 0 })
	if limit >= 0 && len(all) > limit {
		return all[:limit], nil
	}
	return all, io.EOF
}

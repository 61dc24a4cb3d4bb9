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

// manifestTypes are those that distribution can give on.
var manifestTypes = []string{v1.MediaTypeImageIndex, v1.MediaTypeImageManifest, manifestlist.MediaTypeManifestList, schema2.MediaTypeManifest}

const largestManifest = 4 << 20 // as distribution takes it

// namespace are the images of a registry. What a mirror does not do is left to the empty, read-only registry below.
type namespace struct {
	distribution.Namespace
	upstream *upstream
}

// Repository gives the images of one name.
func (n namespace) Repository(ctx context.Context, named reference.Named) (distribution.Repository, error) {
	local, err := n.Namespace.Repository(ctx, named)
	return repository{local, images{n.upstream, named.Name()}}, err
}

type repository struct {
	distribution.Repository
	images images
}

// Manifests say what images are made of.
func (r repository) Manifests(ctx context.Context, o ...distribution.ManifestServiceOption) (distribution.ManifestService, error) {
	local, err := r.Repository.Manifests(ctx, o...)
	return manifests{local, r.images}, err
}

// Blobs are what images are made of.
func (r repository) Blobs(ctx context.Context) distribution.BlobStore {
	return blobs{r.Repository.Blobs(ctx), r.images}
}

// Tags are names of images.
func (r repository) Tags(ctx context.Context) distribution.TagService {
	return tags{r.Repository.Tags(ctx), r.images}
}

// images are those of one repository of a registry.
type images struct {
	upstream *upstream
	name     string
}

// String is their name as pods have it.
func (i images) String() string { return i.upstream.Name + "/" + i.name }

// at is where the registry has something of them.
func (i images) at(kind string, d digest.Digest) string {
	return i.upstream.URL + "/v2/" + i.name + "/" + kind + "/" + d.String()
}

// lacked notes that somebody did not get something, and says why in the words of registries.
func (i images) lacked(err error, unknown errcode.ErrorCode) error {
	if errors.Is(err, context.Canceled) {
		return err // whoever asked is gone
	}
	i.upstream.mirror.book.lacked(i.String(), err.Error(), i.upstream.mirror.Now())
	code := errcode.ErrorCodeUnavailable
	switch fleet.KindOf(err) {
	case fleet.NotFound:
		code = unknown
	case fleet.Forbidden:
		code = errcode.ErrorCodeDenied
	}
	return code.WithMessage(err.Error())
}

type manifests struct {
	distribution.ManifestService
	images images
}

// Get gives a manifest.
func (m manifests) Get(ctx context.Context, d digest.Digest, _ ...distribution.ManifestServiceOption) (distribution.Manifest, error) {
	if d.Algorithm() != digest.SHA256 {
		return nil, errcode.ErrorCodeUnsupported.WithMessage("this mirror knows digests of sha256 only")
	}
	text, err := m.images.upstream.mirror.Files.ReadFile(ctx, m.images.at("manifests", d), d.Encoded(), largestManifest)
	if err != nil {
		return nil, m.images.lacked(err, errcode.ErrorCodeManifestUnknown)
	}
	m.images.upstream.mirror.book.given(m.images.String(), int64(len(text)), m.images.upstream.mirror.Now())
	manifest, _, err := distribution.UnmarshalManifest(typeOf(text), text)
	return manifest, err
}

// Exists says whether there is such a manifest.
func (m manifests) Exists(ctx context.Context, d digest.Digest) (bool, error) {
	_, err := m.Get(ctx, d)
	return err == nil, err
}

// typeOf is what a manifest says of itself, or else shows by what it has.
func typeOf(manifest []byte) string {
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

type blobs struct {
	distribution.BlobStore
	images images
}

// Stat says how long a layer is. From then on it is on its way.
func (b blobs) Stat(ctx context.Context, d digest.Digest) (v1.Descriptor, error) {
	if d.Algorithm() != digest.SHA256 {
		return v1.Descriptor{}, errcode.ErrorCodeUnsupported.WithMessage("this mirror knows digests of sha256 only")
	}
	size, err := b.images.upstream.mirror.Files.FileSize(ctx, b.images.at("blobs", d), d.Encoded())
	if err != nil {
		return v1.Descriptor{}, b.images.lacked(err, errcode.ErrorCodeBlobUnknown)
	}
	return v1.Descriptor{MediaType: "application/octet-stream", Digest: d, Size: size}, nil
}

// ServeBlob gives a layer, also while it is still coming.
func (b blobs) ServeBlob(ctx context.Context, w http.ResponseWriter, r *http.Request, d digest.Digest) error {
	if own, ok := ctx.Value(writer{}).(http.ResponseWriter); ok {
		w = own
	}
	w.Header().Set("Docker-Content-Digest", d.String())
	w.Header().Set("ETag", `"`+d.String()+`"`)
	m, counted := b.images.upstream.mirror, &counter{ResponseWriter: w}
	defer func() { m.book.given(b.images.String(), counted.n, m.Now()) }()
	m.Files.ServeFile(counted, r, b.images.at("blobs", d), d.Encoded())
	return nil
}

// counter counts what is written.
type counter struct {
	http.ResponseWriter
	n int64
}

// Write writes.
func (c *counter) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p)
	c.n += int64(n)
	return n, err
}

// Unwrap is for http.ResponseController.
func (c *counter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

type tags struct {
	distribution.TagService
	images images
}

// Get says which image has a tag now.
func (t tags) Get(ctx context.Context, tag string) (v1.Descriptor, error) {
	d, err := t.images.resolve(ctx, tag)
	if err != nil {
		return d, t.images.lacked(err, errcode.ErrorCodeManifestUnknown)
	}
	return d, nil
}

// List gives the tags after one, at most so many; io.EOF says that there are no more.
func (t tags) List(ctx context.Context, limit int, last string) ([]string, error) {
	all, err := t.images.tags(ctx)
	if err != nil {
		return nil, t.images.lacked(err, errcode.ErrorCodeNameUnknown)
	}
	slices.Sort(all)
	all = slices.DeleteFunc(all, func(tag string) bool { return strings.Compare(tag, last) <= 0 })
	if limit >= 0 && len(all) > limit {
		return all[:limit], nil
	}
	return all, io.EOF
}

package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Paths and names follow the section "Pull" of the OCI distribution specification 1.1.
const pathComponent = `[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*`

var (
	pullPath      = regexp.MustCompile(`^(` + pathComponent + `(?:/` + pathComponent + `)*)/(manifests|blobs|referrers|tags)/(\w[\w.:-]{0,135})$`)
	sha256Digest  = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)
	manifestTypes = []string{v1.MediaTypeImageIndex, v1.MediaTypeImageManifest, string(types.DockerManifestList), string(types.DockerManifestSchema2)}
)

const (
	maxManifestSize = 4 << 20 // the specification's limit
	maxNameLength   = 255
)

// serve answers a request for a path below /v2/ of the upstream registry.
func (u *upstream) serve(w http.ResponseWriter, r *http.Request, path string) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		writeRegistryError(w, http.StatusMethodNotAllowed, "UNSUPPORTED", "this registry cache does not accept pushes")
		return
	}
	parts := pullPath.FindStringSubmatch(path)
	if parts == nil || len(parts[1]) > maxNameLength || parts[2] == "tags" && parts[3] != "list" {
		writeRegistryError(w, http.StatusNotFound, "NOT_FOUND", "this registry cache serves manifests, blobs, referrers and tag lists")
		return
	}

	repo, kind, ref := upstreamRepo{u, parts[1]}, parts[2], parts[3]
	switch {
	case kind == "tags":
		repo.serveTags(w, r)
	case kind == "manifests" && !strings.Contains(ref, ":"):
		tagged, err := repo.resolveTag(r.Context(), ref)
		if err != nil {
			repo.reportFailure(w, err, "MANIFEST_UNKNOWN")
			return
		}
		repo.serveManifest(w, r, tagged.Digest)
	case !sha256Digest.MatchString(ref):
		writeRegistryError(w, http.StatusBadRequest, "DIGEST_INVALID", "this registry cache supports only sha256 digests")
	case kind == "manifests":
		repo.serveManifest(w, r, digest.Digest(ref))
	case kind == "blobs":
		repo.serveBlob(w, r, digest.Digest(ref))
	default:
		repo.serveReferrers(w, r, ref)
	}
}

// upstreamRepo is one repository of an upstream registry.
type upstreamRepo struct {
	upstream *upstream
	name     string
}

// String returns the image name as it appears in a pod spec.
func (repo upstreamRepo) String() string { return repo.upstream.Name + "/" + repo.name }

// contentURL returns the upstream URL of a manifest, blob or list of referrers.
func (repo upstreamRepo) contentURL(kind string, d digest.Digest) string {
	return repo.upstream.URL + "/v2/" + repo.name + "/" + kind + "/" + d.String()
}

// reportFailure records a failed request in the catalog, and responds with the reason.
func (repo upstreamRepo) reportFailure(w http.ResponseWriter, err error, notFoundCode string) {
	if !errors.Is(err, context.Canceled) { // else the client is gone
		repo.upstream.mirror.catalog.recordFailure(repo.String(), err.Error(), repo.upstream.mirror.Now())
	}
	writeUpstreamError(w, err, notFoundCode)
}

func writeUpstreamError(w http.ResponseWriter, err error, notFoundCode string) {
	switch fleet.KindOf(err) {
	case fleet.NotFound:
		writeRegistryError(w, http.StatusNotFound, notFoundCode, err.Error())
	case fleet.Forbidden:
		writeRegistryError(w, http.StatusForbidden, "DENIED", err.Error())
	default:
		writeRegistryError(w, http.StatusServiceUnavailable, "UNAVAILABLE", err.Error())
	}
}

func setDigestHeaders(w http.ResponseWriter, d digest.Digest) {
	w.Header().Set("Docker-Content-Digest", d.String())
	w.Header().Set("ETag", `"`+d.String()+`"`)
}

func (repo upstreamRepo) serveManifest(w http.ResponseWriter, r *http.Request, d digest.Digest) {
	m := repo.upstream.mirror
	text, err := m.Files.ReadFile(r.Context(), repo.contentURL("manifests", d), d.Encoded(), maxManifestSize)
	if err != nil {
		repo.reportFailure(w, err, "MANIFEST_UNKNOWN")
		return
	}
	mediaType := manifestMediaType(text)
	if !slices.Contains(manifestTypes, mediaType) {
		repo.reportFailure(w, fleet.Errorf(fleet.NotFound, "%s sent a manifest of the unknown type %q", repo.upstream.Name, mediaType), "MANIFEST_UNKNOWN")
		return
	}

	m.catalog.recordServed(repo.String(), int64(len(text)), m.Now())
	setDigestHeaders(w, d)
	w.Header().Set("Content-Type", mediaType)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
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

// serveBlob serves a blob, even while it is still being downloaded.
func (repo upstreamRepo) serveBlob(w http.ResponseWriter, r *http.Request, d digest.Digest) {
	m, source := repo.upstream.mirror, repo.contentURL("blobs", d)
	if _, err := m.Files.FileSize(r.Context(), source, d.Encoded()); err != nil {
		repo.reportFailure(w, err, "BLOB_UNKNOWN")
		return
	}

	setDigestHeaders(w, d)
	counted := &countingWriter{ResponseWriter: w}
	defer func() { m.catalog.recordServed(repo.String(), counted.n, m.Now()) }() // ServeFile panics to abort a response
	m.Files.ServeFile(counted, r, source, d.Encoded())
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

// serveTags lists the tags that sort after the parameter last, at most n of them.
func (repo upstreamRepo) serveTags(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	limit, err := strconv.Atoi(query.Get("n"))
	paged := query.Get("n") != ""
	if paged && (err != nil || limit < 0) {
		writeRegistryError(w, http.StatusBadRequest, "PAGINATION_NUMBER_INVALID", "n is not a number of tags")
		return
	}
	tags, err := repo.listTags(r.Context())
	if err != nil {
		repo.reportFailure(w, err, "NAME_UNKNOWN")
		return
	}

	slices.Sort(tags)
	tags = slices.DeleteFunc(tags, func(tag string) bool { return tag <= query.Get("last") })
	if paged && len(tags) > limit {
		if tags = tags[:limit]; limit > 0 {
			query.Set("last", tags[limit-1])
			w.Header().Set("Link", "<"+r.URL.EscapedPath()+"?"+query.Encode()+`>; rel="next"`)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(map[string]any{"name": repo.name, "tags": append([]string{}, tags...)})
}

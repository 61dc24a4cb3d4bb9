// Package registry simulates a container registry that redirects every pull to another host, like registry.k8s.io
// (cmd/archeio/internal/app/handlers.go) or an image factory with an external registry.
//
//	client ── Front: 307 ── Backend: needs a token, and Accept for manifests ── 307 ── Storage: blobs, by a signed URL
//
// It lists one referrer per page. Push is the only way to add images.
package registry

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Options configures a registry. The zero value behaves like registry.k8s.io.
type Options struct {
	Login        string // USER:PASSWORD that the front requires; "": none
	RedirectPing bool   // the front also redirects /v2/
	Private      bool   // the backend denies tokens to anonymous clients
}

// Registry is a front, a backend and a storage server on the loopback address. The caller must close it.
type Registry struct {
	Front           *httptest.Server
	Down            atomic.Bool  // the front answers 503
	CredentialLeaks atomic.Int64 // requests that sent one host's credentials to another

	options                  Options
	images                   http.Handler
	backend, storage, direct *httptest.Server
}

// backendPrefix is the path under which the backend stores the front's repositories.
const backendPrefix = "project/"

// New starts a registry.
func New(o Options) *Registry {
	r := &Registry{options: o, images: registry.New(registry.Logger(log.New(io.Discard, "", 0)), registry.WithReferrersSupport(true))}
	r.direct = httptest.NewServer(r.images)
	r.storage = httptest.NewServer(http.HandlerFunc(r.serveStorage))
	r.backend = httptest.NewServer(http.HandlerFunc(r.serveBackend))
	r.backend.URL = strings.Replace(r.backend.URL, "127.0.0.1", "localhost", 1) // clients do not request tokens from a bare private address
	r.Front = httptest.NewServer(http.HandlerFunc(r.serveFront))
	return r
}

// Close stops all servers.
func (r *Registry) Close() {
	for _, s := range []*httptest.Server{r.Front, r.backend, r.storage, r.direct} {
		s.Close()
	}
}

// Host returns the front's address as used in image names.
func (r *Registry) Host() string { return r.Front.Listener.Addr().String() }

// Push stores a random OCI image as REPOSITORY:TAG. With a subject, the image is a referrer of that subject with the given artifact type.
func (r *Registry) Push(image string, subject *v1.Descriptor, artifactType string) (*v1.Descriptor, error) {
	ref, err := name.ParseReference(r.direct.Listener.Addr().String() + "/" + backendPrefix + image)
	if err != nil {
		return nil, err
	}
	layer, err := random.Layer(1000, types.OCILayer)
	if err != nil {
		return nil, err
	}
	img, err := mutate.AppendLayers(mutate.MediaType(empty.Image, types.OCIManifestSchema1), layer)
	if err != nil {
		return nil, err
	}
	if subject != nil {
		img = mutate.Subject(mutate.ConfigMediaType(img, types.MediaType(artifactType)), *subject).(v1.Image)
	}

	if err := remote.Write(ref, img); err != nil {
		return nil, err
	}
	return partial.Descriptor(img)
}

func (r *Registry) serveFront(w http.ResponseWriter, req *http.Request) {
	user, password, _ := req.BasicAuth()
	switch path := strings.TrimPrefix(req.URL.RequestURI(), "/v2/"); {
	case r.Down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case path == "" && r.options.RedirectPing:
		http.Redirect(w, req, r.backend.URL+"/v2/", http.StatusTemporaryRedirect)
	case r.options.Login != "" && user+":"+password != r.options.Login:
		w.Header().Set("WWW-Authenticate", `Basic realm="front"`)
		w.WriteHeader(http.StatusUnauthorized)
	case path != "":
		http.Redirect(w, req, r.backend.URL+"/v2/"+backendPrefix+path, http.StatusTemporaryRedirect)
	}
}

// serveBackend issues and checks per-repository tokens. A token is simply the text of its scope.
func (r *Registry) serveBackend(w http.ResponseWriter, req *http.Request) {
	if _, _, basic := req.BasicAuth(); basic {
		r.CredentialLeaks.Add(1)
	}
	if req.URL.Path == "/token" {
		if r.options.Private || req.FormValue("service") != "backend" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"access_token":%q}`, "for:"+req.FormValue("scope"))
		return
	}

	repository, kind := parsePath(req.URL.Path)
	challenge, scope := fmt.Sprintf(`Bearer realm="%s/token",service="backend"`, r.backend.URL), ""
	if repository != "" {
		scope = "repository:" + repository + ":pull"
		challenge += `,scope="` + scope + `"`
	}
	switch {
	case req.Header.Get("Authorization") != "Bearer for:"+scope:
		w.Header().Set("WWW-Authenticate", challenge)
		w.WriteHeader(http.StatusUnauthorized)
	case kind == "manifests" && !strings.Contains(strings.Join(req.Header.Values("Accept"), ","), string(types.OCIManifestSchema1)):
		// As distribution 2 does (registry/handlers/manifests.go).
		http.Error(w, `{"errors":[{"code":"MANIFEST_UNKNOWN","message":"the accept header lacks OCI manifests"}]}`, http.StatusNotFound)
	case kind == "blobs":
		http.Redirect(w, req, r.storage.URL+req.URL.Path+"?signature=1", http.StatusTemporaryRedirect)
	case kind == "referrers":
		r.serveReferrers(w, req)
	default:
		r.images.ServeHTTP(w, req)
	}
}

// parsePath returns the repository and the kind of endpoint in a path.
func parsePath(path string) (repository, kind string) {
	for _, kind := range []string{"manifests", "blobs", "tags", "referrers"} {
		if repository, _, found := strings.Cut(strings.TrimPrefix(path, "/v2/"), "/"+kind+"/"); found {
			return repository, kind
		}
	}
	return "", ""
}

func (r *Registry) serveReferrers(w http.ResponseWriter, req *http.Request) {
	recorder := httptest.NewRecorder()
	r.images.ServeHTTP(recorder, req)
	var index v1.IndexManifest
	if recorder.Code != http.StatusOK || json.Unmarshal(recorder.Body.Bytes(), &index) != nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}

	slices.SortFunc(index.Manifests, func(a, b v1.Descriptor) int { return strings.Compare(a.Digest.Hex, b.Digest.Hex) })
	page, _ := strconv.Atoi(req.FormValue("page"))
	if index.Manifests = index.Manifests[min(page, len(index.Manifests)):]; len(index.Manifests) > 1 {
		index.Manifests = index.Manifests[:1]
		w.Header().Set("Link", fmt.Sprintf(`<%s?page=%d>; rel="next"`, req.URL.Path, page+1))
	}
	text, _ := json.Marshal(index)
	w.Header().Set("Content-Type", string(types.OCIImageIndex))
	w.Write(text)
}

// serveStorage rejects credentials sent in addition to the URL's signature, as S3 does.
func (r *Registry) serveStorage(w http.ResponseWriter, req *http.Request) {
	if req.Header.Get("Authorization") != "" {
		r.CredentialLeaks.Add(1)
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.images.ServeHTTP(w, req)
}

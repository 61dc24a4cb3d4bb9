package mirror

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/talos-manager/talos-manager/internal/base/redirect"
)

// upstream is a mirrored registry.
type upstream struct {
	Registry
	mirror *Mirror
	host   name.Registry

	mu         sync.Mutex
	transports map[transportKey]http.RoundTripper
}

// transportKey identifies an authenticated transport. Each may only pull from one repository.
type transportKey struct {
	repository string
	auth       authn.AuthConfig
}

const maxTransports = 1000

func newUpstream(m *Mirror, r Registry) (*upstream, error) {
	u := &upstream{Registry: r, mirror: m, transports: map[transportKey]http.RoundTripper{}}
	registryURL, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	var options []name.Option
	if registryURL.Scheme == "http" {
		options = append(options, name.Insecure)
	}
	if u.host, err = name.NewRegistry(registryURL.Host, options...); err != nil {
		return nil, err
	}
	return u, nil
}

// Client returns an HTTP client that authenticates to the upstream registries. It has no timeout, because a download can take long.
func (m *Mirror) Client() *http.Client { return &http.Client{Transport: m} }

// RoundTrip sends a request to a registry, or to a host that a registry redirected to.
func (m *Mirror) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if _, _, kind := m.splitUpstreamURL(redirect.FirstRequest(r).URL); kind == "manifests" {
		r.Header["Accept"] = manifestTypes
	}
	resp, err := m.sendAuthenticated(r)
	if refused, ok := errors.AsType[*transport.Error](err); ok { // pass it on as a response, so that it does not look like a network failure
		return &http.Response{
			StatusCode: refused.StatusCode, Status: http.StatusText(refused.StatusCode), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
			Header: http.Header{}, Body: io.NopCloser(strings.NewReader("")), Request: r,
		}, nil
	}
	return resp, err
}

// sendAuthenticated adds the registry's credentials if the request goes to an upstream.
func (m *Mirror) sendAuthenticated(r *http.Request) (*http.Response, error) {
	u, repository, _ := m.splitUpstreamURL(r.URL)
	if u == nil {
		return m.Transport.RoundTrip(r)
	}
	t, err := u.authTransport(r.Context(), repository)
	if err != nil {
		return nil, err
	}
	return t.RoundTrip(r)
}

// splitUpstreamURL returns the upstream, the repository and the kind ("manifests" or "blobs") that a URL refers to. u is nil for
// any other URL.
func (m *Mirror) splitUpstreamURL(target *url.URL) (u *upstream, repository, kind string) {
	path, ok := strings.CutPrefix(target.Path, "/v2/")
	for _, u := range m.upstreams {
		if ok && u.URL == target.Scheme+"://"+target.Host {
			for _, kind := range []string{"manifests", "blobs"} {
				if i := strings.LastIndex(path, "/"+kind+"/"); i > 0 {
					return u, path[:i], kind
				}
			}
		}
	}
	return nil, "", ""
}

// authTransport returns a cached transport that may pull from the repository.
func (u *upstream) authTransport(ctx context.Context, repository string) (http.RoundTripper, error) {
	key := transportKey{repository, u.mirror.Logins.authFor(u.Registry, u.host.RegistryStr())}
	u.mu.Lock()
	t := u.transports[key]
	u.mu.Unlock()
	if t != nil {
		return t, nil
	}
	t, err := transport.NewWithContext(ctx, u.host, authn.FromConfig(key.auth), u.mirror.Transport, []string{u.host.Repo(repository).Scope(transport.PullScope)})
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.transports) >= maxTransports {
		clear(u.transports)
	}
	u.transports[key] = t
	return t, nil
}

package mirror

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// Registry is an upstream registry that the mirror serves.
type Registry struct {
	Name string // as in image names, such as docker.io
	URL  string // base URL without a path
}

const dockerHub = "docker.io"

// ParseRegistry parses a registry from the settings: NAME, or NAME=URL if it is served at another address.
func ParseRegistry(text string) (Registry, error) {
	host, address, hasURL := strings.Cut(strings.TrimSpace(text), "=")
	if _, err := name.NewRegistry(host, name.StrictValidation); err != nil || !strings.ContainsAny(host, ".:") && host != "localhost" {
		return Registry{}, fmt.Errorf("%q is not a registry: specify its name as in an image reference, like ghcr.io", host)
	}
	switch {
	case host == dockerHub && !hasURL:
		address = "https://registry-1.docker.io"
	case !hasURL:
		address = "https://" + host
	}
	u, err := url.Parse(strings.TrimSuffix(address, "/"))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.Path != "" || u.User != nil || u.RawQuery != "" {
		return Registry{}, fmt.Errorf("%q is not a registry URL: use https://HOST, without a path or credentials", address)
	}
	return Registry{Name: host, URL: u.String()}, nil
}

// findUpstream returns the registry that a request is for, and the remaining path. containerd passes the registry as the
// parameter ns, and other clients put it first in the path. The default is Docker Hub, as in Docker's own clients.
func (m *Mirror) findUpstream(namespace, path string) (u *upstream, rest string, err error) {
	first, after, _ := strings.Cut(path, "/")
	named := strings.ContainsAny(first, ".:") || first == "localhost"
	if named && (namespace == "" || namespace == first) {
		namespace, path = first, after
	}
	if namespace == "" {
		namespace = dockerHub
	}
	for _, u := range m.upstreams {
		if u.Name == namespace {
			return u, u.qualifyPath(path), nil
		}
	}
	return nil, "", fmt.Errorf("%s is not in this registry cache's mirror-registries setting", namespace)
}

// qualifyPath expands short Docker Hub names: nginx becomes library/nginx.
func (r Registry) qualifyPath(path string) string {
	if _, after, _ := strings.Cut(path, "/"); r.Name == dockerHub && !strings.Contains(path, "/blobs/uploads") {
		for _, kind := range []string{"manifests/", "blobs/", "tags/", "referrers/"} {
			if strings.HasPrefix(after, kind) {
				return "library/" + path
			}
		}
	}
	return path
}

// errorBody returns the JSON body of a registry error.
func errorBody(code, message string) []byte {
	type reason struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	text, _ := json.Marshal(map[string][]reason{"errors": {{code, message}}})
	return text
}

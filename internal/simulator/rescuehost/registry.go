package rescuehost

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// registryBackend is where the Kubernetes registry redirects to.
const registryBackend = "europe-west3-docker.pkg.dev"

// registryTransport answers curl's requests to the Kubernetes registry without a connection, and passes all others on.
type registryTransport struct {
	curl *curl
	next http.RoundTripper
}

// RoundTrip refuses a blocked address only after the redirect, which is the harder of the two reported variants.
func (t registryTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	h := t.curl.host
	source := h.machine.IPv4
	if !t.curl.onlyIPv4 && h.machine.IPv6Net.IsValid() { // curl prefers IPv6
		source = h.ipv6Address()
	}

	res := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody, Request: req}
	switch host := req.URL.Hostname(); {
	case host == world.KubernetesRegistry:
		res.StatusCode = http.StatusTemporaryRedirect
		res.Header.Set("Location", "https://"+registryBackend+req.URL.Path)
	case host != registryBackend:
		return t.next.RoundTrip(req)
	case h.world.IsBlockedAtRegistry(source):
		res.StatusCode = http.StatusForbidden
	}
	return res, nil
}

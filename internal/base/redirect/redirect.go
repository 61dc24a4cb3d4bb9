// Package redirect lets container registry clients follow a redirect to a host that requires a token. It fetches that token
// anonymously, because credentials belong only to the registry they were given for. Talos does the same
// (internal/pkg/containers/image/resolver.go).
package redirect

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// Transport answers the auth challenges of hosts that a registry redirects to. Put it below go-containerregistry's transports,
// which do that only if the registry itself uses tokens.
type Transport struct {
	Base http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Base.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusUnauthorized {
		return resp, err
	}
	if r.URL.Host == FirstRequest(r).URL.Host || r.Header.Get("Authorization") != "" { // the caller handles this login
		return resp, nil
	}

	// The caller must not see the challenge: after a redirected ping it would answer with the registry's login.
	challenge := parseBearerChallenge(resp.Header)
	resp.Header.Del("WWW-Authenticate")
	if challenge == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return resp, nil
	}
	resp.Body.Close()

	token, err := t.fetchAnonymousToken(r, challenge)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	if resp, err = t.Base.RoundTrip(r); err != nil {
		return nil, err
	}
	resp.Header.Del("WWW-Authenticate")
	return resp, nil
}

// FirstRequest returns the start of the redirect chain that led to r.
func FirstRequest(r *http.Request) *http.Request {
	for r.Response != nil && r.Response.Request != nil {
		r = r.Response.Request
	}
	return r
}

var challengeParamPattern = regexp.MustCompile(`(\w+)=(?:"([^"]*)"|([^,\s]*))`)

// parseBearerChallenge returns the parameters of the Bearer challenge, or nil if there is none.
func parseBearerChallenge(h http.Header) map[string]string {
	for _, challenge := range h.Values("WWW-Authenticate") {
		scheme, rest, _ := strings.Cut(challenge, " ")
		if !strings.EqualFold(scheme, "Bearer") {
			continue
		}
		parameters := map[string]string{}
		for _, m := range challengeParamPattern.FindAllStringSubmatch(rest, -1) {
			parameters[strings.ToLower(m[1])] = m[2] + m[3]
		}
		return parameters
	}
	return nil
}

func (t Transport) fetchAnonymousToken(r *http.Request, challenge map[string]string) (string, error) {
	host, err := name.NewRegistry(r.URL.Host)
	if err != nil {
		return "", err
	}
	token, err := transport.Exchange(r.Context(), host, authn.Anonymous, t.Base, strings.Fields(challenge["scope"]),
		&transport.Challenge{Scheme: "bearer", Parameters: challenge, Insecure: r.URL.Scheme == "http"})
	if err != nil {
		return "", err
	}
	return cmp.Or(token.AccessToken, token.Token), nil
}

// Package signon is the client of an OpenID Connect provider: the code flow with PKCE, refresh tokens, and back-channel logout.
// It turns the provider's claims into an Identity. It stores nothing and knows no roles; package access does both.
//
// An error is fleet.Unauthorized if the provider or its claims refuse the person. It is fleet.Unavailable if the provider is away
// or set up wrongly, which says nothing about the person.
package signon

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Timeout limits each method of Provider, with all its requests.
const Timeout = 10 * time.Second

// discoveryTTL is short, so that a login finds out that the provider is away before it sends the browser there.
const discoveryTTL = time.Minute

// Google is the issuer of Google's accounts.
const Google = "https://accounts.google.com"

// Config describes the provider, and the manager as its client.
type Config struct {
	Issuer       string
	ClientID     string
	ClientSecret string // "" for a public client
	RedirectURL  string
	GroupsClaim  string
	Scopes       []string          // nil chooses from those that the provider offers
	Domain       string            // "" accepts all
	Consent      *bool             // whether to send prompt=consent; nil decides by the provider
	Transport    http.RoundTripper // nil for the default
}

// CheckIssuer refuses an issuer that cannot work, or that would get secrets in clear.
func CheckIssuer(issuer string) error {
	u, err := url.Parse(issuer)
	if err != nil || !isSecure(issuer) || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return errors.New("must be an https URL without credentials or a query")
	}
	if base, _, found := strings.Cut(issuer, "/.well-known/"); found {
		return errors.New("omit /.well-known/…: the issuer is " + base)
	}
	return nil
}

// isSecure reports whether address is https, or http to this computer.
func isSecure(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost")
}

// Provider is an OpenID Connect provider.
type Provider struct {
	config      Config
	discovering singleflight.Group
	discovered  atomic.Pointer[discovery]
}

// New returns a provider. It sends no request, so the manager starts while the provider is away.
func New(c Config) *Provider { return &Provider{config: c} }

// Config returns the provider's settings without the secret.
func (p *Provider) Config() Config {
	c := p.config
	c.ClientSecret = ""
	return c
}

// Host returns the provider's name for people.
func (p *Provider) Host() string {
	_, rest, _ := strings.Cut(p.config.Issuer, "://")
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// discovery is what the provider says about itself.
type discovery struct {
	provider    *oidc.Provider
	verifier    *oidc.IDTokenVerifier
	oauth       oauth2.Config
	sendsIssuer bool // in each answer to the browser (RFC 9207)
	at          time.Time
}

// metadata holds the fields of the discovery document that package oidc does not expose.
type metadata struct {
	Keys        string   `json:"jwks_uri"`
	Scopes      []string `json:"scopes_supported"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	SendsIssuer bool     `json:"authorization_response_iss_parameter_supported"`
}

// discover returns a recent discovery. Concurrent calls share one request, and an error is not kept.
func (p *Provider) discover(ctx context.Context) (*discovery, error) {
	if d := p.discovered.Load(); d != nil && time.Since(d.at) < discoveryTTL {
		return d, nil
	}
	_, err, _ := p.discovering.Do("", func() (any, error) {
		d, err := p.fetchDiscovery(context.WithoutCancel(ctx))
		if err == nil {
			p.discovered.Store(d)
		}
		return nil, err
	})
	return p.discovered.Load(), err
}

func (p *Provider) fetchDiscovery(ctx context.Context) (*discovery, error) {
	ctx, _ = p.withClient(ctx)
	provider, err := oidc.NewProvider(ctx, p.config.Issuer)
	if mismatch, ok := errors.AsType[*oidc.IssuerMismatchError](err); ok {
		return nil, issuerError(mismatch)
	}
	var m metadata
	if err == nil {
		err = provider.Claims(&m)
	}
	if err != nil {
		return nil, p.unavailable("does not respond as an OpenID provider", err)
	}

	endpoint := provider.Endpoint()
	for _, address := range []string{endpoint.AuthURL, endpoint.TokenURL, m.Keys} {
		if !isSecure(address) {
			return nil, fleet.Errorf(fleet.Unavailable, "%s advertises the endpoint %q, which is not an https URL", p.Host(), excerpt(address)).
				WithHint("set the provider's public URL in its own settings")
		}
	}
	// Left to itself, package oauth2 repeats a refused request in the other style, and reports only the second error.
	endpoint.AuthStyle = oauth2.AuthStyleInHeader
	if p.config.ClientSecret == "" || len(m.AuthMethods) > 0 && !slices.Contains(m.AuthMethods, "client_secret_basic") {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &discovery{
		provider: provider, verifier: provider.Verifier(&oidc.Config{ClientID: p.config.ClientID}), sendsIssuer: m.SendsIssuer, at: time.Now(),
		oauth: oauth2.Config{
			ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret, RedirectURL: p.config.RedirectURL,
			Endpoint: endpoint, Scopes: p.scopes(m.Scopes),
		},
	}, nil
}

func issuerError(e *oidc.IssuerMismatchError) error {
	err := fleet.Errorf(fleet.Unavailable, "the oidc-issuer setting is %q, but the provider reports %q", e.Provided, excerpt(e.Discovered))
	if strings.Contains(e.Discovered, "{tenantid}") {
		return err.WithHint("this is Entra's multi-tenant URL: set https://login.microsoftonline.com/TENANT-ID/v2.0")
	}
	return err.WithHint("they must match exactly, including any trailing slash")
}

// scopes returns the scopes to ask for. Some providers refuse a scope that they do not know, so the optional ones must be offered.
func (p *Provider) scopes(offered []string) []string {
	wanted := p.config.Scopes
	if wanted == nil {
		wanted = []string{oidc.ScopeProfile, oidc.ScopeEmail}
		if len(offered) == 0 || slices.Contains(offered, oidc.ScopeOfflineAccess) {
			wanted = append(wanted, oidc.ScopeOfflineAccess)
		}
		if slices.Contains(offered, "groups") {
			wanted = append(wanted, "groups")
		}
	}
	if slices.Contains(wanted, oidc.ScopeOpenID) {
		return wanted
	}
	return append([]string{oidc.ScopeOpenID}, wanted...)
}

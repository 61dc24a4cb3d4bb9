package signon

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxClockSkew = 5 * time.Minute
	maxCodeBytes = 8 << 10
)

// Attempt holds the secrets of one login, from Begin to Finish. Only the browser that began it may bring it back.
type Attempt struct{ State, Nonce, Verifier string }

// Begin starts a login, and returns the address to send the browser to.
func (p *Provider) Begin(ctx context.Context) (Attempt, string, error) {
	d, err := p.discover(ctx)
	if err != nil {
		return Attempt{}, "", err
	}

	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if p.config.Issuer == Google { // it has no scope offline_access
		options = append(options, oauth2.AccessTypeOffline, oauth2.SetAuthURLParam("hd", p.config.Domain))
	}
	if p.needsConsent(d) {
		options = append(options, oauth2.SetAuthURLParam("prompt", "consent"))
	}
	return a, d.oauth.AuthCodeURL(a.State, options...), nil
}

var entraHost = regexp.MustCompile(`^sts\.windows\.net$|\.(microsoftonline\.(com|us|cn)|ciamlogin\.com|b2clogin\.com)$`)

// needsConsent reports whether a login must ask for consent to get a refresh token (OpenID Connect Core 11). Entra issues one
// without it, and the prompt would lock out the users of tenants in which only administrators may consent.
func (p *Provider) needsConsent(d *discovery) bool {
	switch {
	case p.config.Consent != nil:
		return *p.config.Consent
	case entraHost.MatchString(p.Host()):
		return false
	}
	return p.config.Issuer == Google || slices.Contains(d.oauth.Scopes, oidc.ScopeOfflineAccess)
}

// Finish ends a login. answer is the query that the provider sent the browser back with.
func (p *Provider) Finish(ctx context.Context, a Attempt, answer url.Values) (Identity, error) {
	if a.State == "" || subtle.ConstantTimeCompare([]byte(answer.Get("state")), []byte(a.State)) != 1 {
		return Identity{}, refuse("this response does not match the last login started in this browser").WithHint("log in again")
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	d, err := p.discover(ctx)
	if err != nil {
		return Identity{}, err
	}
	if err := p.checkAnswer(d, answer); err != nil {
		return Identity{}, err
	}

	ctx, t := p.withClient(ctx)
	code := answer.Get("code")
	token, err := d.oauth.Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return Identity{}, p.tokenError(err, code, a.Verifier)
	}
	c, err := p.verify(ctx, d, token, t.ahead)
	switch {
	case err != nil:
		return Identity{}, err
	case c == nil:
		return Identity{}, fleet.Errorf(fleet.Unavailable, "%s sent no ID token", p.Host()).WithHint("grant this client the openid scope")
	case c.text("nonce") != a.Nonce:
		return Identity{}, refuse("the ID token belongs to another login").WithHint("log in again")
	}
	id, err := p.identify(ctx, d, token, c)
	id.RefreshToken = token.RefreshToken
	return id, err
}

func (p *Provider) checkAnswer(d *discovery, answer url.Values) error {
	issuer, code := answer.Get("iss"), answer.Get("code")
	switch {
	case answer.Has("iss") && issuer != p.config.Issuer:
		return refuse("the response came from the issuer %q, not from %q", excerpt(issuer), p.config.Issuer)
	case answer.Has("error"):
		return refuse("%s rejected the login: %s", p.Host(), p.scrub(answer.Get("error")+" "+answer.Get("error_description")))
	case d.sendsIssuer && issuer == "":
		return refuse("the response has no issuer, although %s always sends one", p.Host())
	case code == "" || len(code) > maxCodeBytes:
		return refuse("the response has no code, or one of more than %d KiB", maxCodeBytes>>10).WithHint("log in again")
	}
	return nil
}

// Refresh asks the provider whether it still knows the person, and for their groups. A refresh token may work only once: the
// Identity has the one to keep, also with an error.
func (p *Provider) Refresh(ctx context.Context, subject, refreshToken string) (id Identity, err error) {
	defer func() { id.RefreshToken = refreshToken }()
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	d, err := p.discover(ctx)
	if err != nil {
		return Identity{}, err
	}

	ctx, t := p.withClient(ctx)
	token, err := d.oauth.TokenSource(ctx, &oauth2.Token{RefreshToken: refreshToken}).Token()
	if err != nil {
		return Identity{}, p.tokenError(err, refreshToken)
	}
	refreshToken = cmp.Or(token.RefreshToken, refreshToken)
	c, err := p.verify(ctx, d, token, t.ahead)
	switch {
	case err != nil:
		return Identity{}, err
	case c == nil: // the ID token is optional here (OpenID Connect Core 12.2)
		c = claims{"sub": subject}
	case c.text("sub") != subject:
		return Identity{}, refuse("%s returned a different user", p.Host())
	}
	return p.identify(ctx, d, token, c)
}

// MaybeRemoved is part of the error text for an answer that means either a removed user or an outage. Dex responds with status 500
// and invalid_request whenever its connector fails to refresh a user. The text is stored, so it must not change.
const MaybeRemoved = "has either removed the user or lost its upstream provider"

// tokenError classifies an error of the token endpoint. The standard's word for a grant that has ended is invalid_grant, but not
// every provider uses it. So each refusal counts, unless it is about the client or the provider itself.
func (p *Provider) tokenError(err error, secrets ...string) error {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return p.unavailable("does not respond", err, secrets...)
	}
	reason, status := p.scrub(e.ErrorCode+" "+e.ErrorDescription, secrets...), e.Response.StatusCode
	switch {
	case e.ErrorCode == "invalid_client" || e.ErrorCode == "unauthorized_client":
		return fleet.Errorf(fleet.Unavailable, "%s rejected the manager's client credentials: %s", p.Host(), reason).
			WithHint("check the settings oidc-client-id and oidc-client-secret")
	case status == http.StatusInternalServerError && e.ErrorCode == "invalid_request":
		return p.unavailable(MaybeRemoved, errors.New(e.Response.Status+" "+reason))
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests,
		slices.Contains([]string{"", "server_error", "temporarily_unavailable"}, e.ErrorCode):
		return p.unavailable("returned an error", errors.New(e.Response.Status+" "+reason)) // not the body, which may have tokens
	}
	return refuse("%s refused: %s", p.Host(), reason).WithHint("log in again")
}

// verify returns the claims of token's ID token, or nil if it has none. ahead is how far this clock is ahead of the provider's.
func (p *Provider) verify(ctx context.Context, d *discovery, token *oauth2.Token, ahead time.Duration) (claims, error) {
	if ahead.Abs() > maxClockSkew {
		return nil, p.clockError(ahead)
	}
	raw, _ := token.Extra("id_token").(string)
	if raw == "" {
		return nil, nil
	}

	idToken, err := d.verifier.Verify(ctx, raw)
	if expired, ok := errors.AsType[*oidc.TokenExpiredError](err); ok && time.Since(expired.Expiry) < ahead {
		return nil, p.clockError(ahead)
	}
	var c claims
	if err == nil {
		err = idToken.Claims(&c)
	}
	if err != nil {
		return nil, p.unavailable("sent an invalid ID token", err, raw)
	}
	if party := c.text("azp"); party != "" && party != p.config.ClientID {
		return nil, refuse("the ID token was issued to the client %q", excerpt(party))
	}
	return c, nil
}

func (p *Provider) clockError(ahead time.Duration) error {
	direction := "ahead of"
	if ahead < 0 {
		direction = "behind"
	}
	return fleet.Errorf(fleet.Unavailable, "the manager's clock is about %s %s that of %s",
		strings.TrimSuffix(max(ahead.Abs().Round(time.Minute), time.Minute).String(), "0s"), direction, p.Host()).
		WithHint("synchronize both clocks with NTP")
}

// Logout is the provider's message that a person has logged out there.
type Logout struct {
	ID        string // the same if the message is repeated
	Subject   string
	ExpiresAt time.Time
}

const maxLogoutBytes = 16 << 10

// VerifyLogout checks a token of OpenID Connect Back-Channel Logout. The error is fleet.Invalid if the token is not valid.
func (p *Provider) VerifyLogout(ctx context.Context, raw string) (Logout, error) {
	if raw == "" || len(raw) > maxLogoutBytes {
		return Logout{}, fleet.Errorf(fleet.Invalid, "logout_token is missing or exceeds %d KiB", maxLogoutBytes>>10)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	d, err := p.discover(ctx)
	if err != nil {
		return Logout{}, err
	}

	token, err := d.verifier.VerifyLogout(ctx, raw)
	if err != nil {
		return Logout{}, fleet.Errorf(fleet.Invalid, "invalid logout token: %s", p.scrub(err.Error(), raw))
	}
	if token.Subject == "" {
		return Logout{}, fleet.Errorf(fleet.Invalid, "the logout token has no sub claim: the manager revokes all of a user's sessions, not a single one")
	}
	return Logout{ID: token.TokenID, Subject: token.Subject, ExpiresAt: token.Expiry}, nil
}

func refuse(format string, args ...any) *fleet.Error {
	return fleet.Errorf(fleet.Unauthorized, format, args...)
}

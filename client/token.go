package client

import (
	"context"
	"net/http"
	"time"
)

// The command line logs in by OAuth's authorization code flow with PKCE (RFC 8252). The paths follow the manager's URL.
const (
	LoginClientID      = "talos-manager"
	LoginAuthorizePath = "/oauth/authorize"
	LoginTokenPath     = "/oauth/token"
)

// Me describes the sender of a request.
type Me struct {
	Person string        `json:"person" doc:"the user or token owner"`
	Roles  []RoleBinding `json:"roles" nullable:"false" doc:"roles of this request"`
	Token  *Token        `json:"token,omitempty" doc:"absent: the request has no token"`

	SSOExpiresAt time.Time `json:"ssoExpiresAt,omitzero" doc:"set if the SSO provider issued no refresh token: access stops then, until the user logs in again"`
}

// Token describes an API token. Its value is returned only once, by CreateToken or RenewToken.
type Token struct {
	ID        string          `json:"id"`
	Name      string          `json:"name" doc:"name shown as the actor in events"`
	Actor     string          `json:"actor" doc:"who created it"`
	CreatedAt time.Time       `json:"createdAt" doc:"when it was created or last renewed"`
	UsedAt    time.Time       `json:"usedAt,omitzero" doc:"last use, to the minute"`
	ExpiresAt time.Time       `json:"expiresAt,omitzero" doc:"when it expires; absent: never"`
	Owner     string          `json:"owner" doc:"user whose permissions limit it; removing the user revokes it"`
	Roles     []RoleBinding   `json:"roles" nullable:"false" doc:"effective roles: the lower of its own and its owner's"`
	Login     bool            `json:"login,omitempty" doc:"it is its owner's CLI login"`
	Previous  *PreviousSecret `json:"previous,omitempty" doc:"the secret that a renewal replaced, until it expires"`
}

// PreviousSecret describes the secret that a renewal replaced.
type PreviousSecret struct {
	UsedAt    time.Time `json:"usedAt,omitzero" doc:"last use, to the minute"`
	ExpiresAt time.Time `json:"expiresAt" doc:"when it expires"`
}

// EndsSoon reports whether a token for programs ends within 14 days after now.
func (t Token) EndsSoon(now time.Time) bool {
	return !t.Login && t.ExpiresAt.After(now) && t.ExpiresAt.Before(now.AddDate(0, 0, 14))
}

// NewToken is the request for CreateToken.
type NewToken struct {
	Name      string        `json:"name" doc:"1 to 63 of a-z, 0-9 and '-'"`
	ExpiresAt time.Time     `json:"expiresAt,omitzero" doc:"when it expires; absent: never"`
	Roles     []RoleBinding `json:"roles,omitzero" doc:"absent: the creator's current roles"`
}

// TokenRenewal is the request for RenewToken.
type TokenRenewal struct {
	OverlapSeconds int       `json:"overlapSeconds" doc:"how long the previous secret stays valid, up to 30 days; 0 revokes it immediately"`
	ExpiresAt      time.Time `json:"expiresAt,omitzero" doc:"when the new secret expires; absent: same lifetime as the previous one"`
}

// TokenChange is the request for UpdateToken.
type TokenChange struct {
	Owner string `json:"owner" doc:"name of the new owner"`
}

// CreatedToken is a new or renewed API token, including its value, which cannot be read again.
type CreatedToken struct {
	ID                string        `json:"id"`
	Name              string        `json:"name"`
	CreatedAt         time.Time     `json:"createdAt"`
	ExpiresAt         time.Time     `json:"expiresAt,omitzero"`
	Token             string        `json:"token" doc:"tm_…; send it as Authorization: Bearer"`
	Roles             []RoleBinding `json:"roles" nullable:"false"`
	PreviousExpiresAt time.Time     `json:"previousExpiresAt,omitzero" doc:"after a renewal, when the previous secret expires; absent: already expired"`

	SSOExpiresAt time.Time `json:"ssoExpiresAt,omitzero" doc:"set if the SSO provider issued no refresh token: access stops then, until the user logs in again"`
}

// Me returns who the manager takes the client for.
func (c *Client) Me(ctx context.Context) (Me, error) {
	return call[Me](ctx, c, http.MethodGet, apiPath("/me"), nil, nil)
}

// Tokens lists the caller's API tokens. An administrator everywhere gets all.
func (c *Client) Tokens(ctx context.Context) (List[Token], error) {
	return call[List[Token]](ctx, c, http.MethodGet, apiPath("/tokens"), nil, nil)
}

// CreateToken creates an API token.
func (c *Client) CreateToken(ctx context.Context, n NewToken) (CreatedToken, error) {
	return call[CreatedToken](ctx, c, http.MethodPost, apiPath("/tokens"), nil, n)
}

// RenewToken gives a token a new secret.
func (c *Client) RenewToken(ctx context.Context, ref string, r TokenRenewal) (CreatedToken, error) {
	return call[CreatedToken](ctx, c, http.MethodPost, apiPath("/tokens/%s/renew", ref), nil, r)
}

// UpdateToken hands a token over to another owner.
func (c *Client) UpdateToken(ctx context.Context, ref string, change TokenChange) (Token, error) {
	return call[Token](ctx, c, http.MethodPatch, apiPath("/tokens/%s", ref), nil, change)
}

// DeleteToken revokes a token by ID or name.
func (c *Client) DeleteToken(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/tokens/%s", ref), nil, nil)
}

package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// Person is a user who logs in by their own name, or the first administrator, "admin".
type Person struct {
	ID           string        `json:"id"`
	Name         string        `json:"name"`
	Roles        []RoleBinding `json:"roles" doc:"granted by an administrator"`
	GroupRoles   []RoleBinding `json:"groupRoles,omitempty" doc:"granted through the user's SSO groups"`
	Login        PersonLogin   `json:"login" doc:"password, password and code, invited, invitation expired or single sign-on; for admin also: switched off"`
	CreatedAt    time.Time     `json:"createdAt,omitzero"`
	LoginAt      time.Time     `json:"loginAt,omitzero" doc:"last login; absent: none since the user was added or reset"`
	InvitedUntil time.Time     `json:"invitedUntil,omitzero"`
	Tokens       []string      `json:"tokens,omitempty" doc:"names of the API tokens that are revoked with the user"`
}

// AllRoles returns the roles that were given to the person and to their groups. They add up.
func (p Person) AllRoles() []RoleBinding { return slices.Concat(p.Roles, p.GroupRoles) }

// PersonLogin is how a person logs in, or why they cannot.
type PersonLogin string

const (
	LoginPassword          PersonLogin = "password"
	LoginPasswordAndCode   PersonLogin = "password and code"
	LoginInvited           PersonLogin = "invited"
	LoginInvitationExpired PersonLogin = "invitation expired"
	LoginSingleSignOn      PersonLogin = "single sign-on"
	LoginSwitchedOff       PersonLogin = "switched off"
)

// NewPerson is the request to add a person.
type NewPerson struct {
	Name  string        `json:"name" doc:"a-z, 0-9 and . _ + @ -"`
	Roles []RoleBinding `json:"roles,omitempty"`
}

// NoRole, as the role of a binding in a PersonUpdate, takes the role away.
const NoRole = "none"

// PersonUpdate is the request to change a person's roles.
type PersonUpdate struct {
	Roles []RoleBinding `json:"roles" minItems:"1" doc:"each replaces the role in its cluster, or the global role; the role none removes it. Other roles are kept"`
}

// PersonReset is the request to delete a person's password.
type PersonReset struct {
	SecondFactor bool `json:"secondFactor,omitempty" doc:"also reset two-factor authentication (2FA)"`
}

// Invitation lets a person choose their password. It works once.
type Invitation struct {
	Person    Person    `json:"person"`
	Link      string    `json:"link" doc:"shown only once; a relative path if the manager has no public address"`
	ExpiresAt time.Time `json:"expiresAt"`
}

// RemovedPerson is what ended with a person.
type RemovedPerson struct {
	ID     string   `json:"id"`
	Name   string   `json:"name"`
	Tokens []string `json:"tokens,omitempty" doc:"names of the revoked API tokens"`
}

// Session is a person's login in one browser.
type Session struct {
	ID        string    `json:"id"`
	Person    string    `json:"person"`
	Login     string    `json:"login" doc:"password or single sign-on"`
	Address   string    `json:"address" doc:"client address at login"`
	Browser   string    `json:"browser"`
	StartedAt time.Time `json:"startedAt"`
	SeenAt    time.Time `json:"seenAt" doc:"last activity, to the minute"`
}

// People lists the people.
func (c *Client) People(ctx context.Context) (List[Person], error) {
	return call[List[Person]](ctx, c, http.MethodGet, apiPath("/people"), nil, nil)
}

// Person returns a person by ID or name.
func (c *Client) Person(ctx context.Context, ref string) (Person, error) {
	return call[Person](ctx, c, http.MethodGet, apiPath("/people/%s", ref), nil, nil)
}

// AddPerson adds a person, and returns their invitation.
func (c *Client) AddPerson(ctx context.Context, n NewPerson) (Invitation, error) {
	return call[Invitation](ctx, c, http.MethodPost, apiPath("/people"), nil, n)
}

// UpdatePerson changes a person's roles.
func (c *Client) UpdatePerson(ctx context.Context, ref string, u PersonUpdate) (Person, error) {
	return call[Person](ctx, c, http.MethodPatch, apiPath("/people/%s", ref), nil, u)
}

// ResetPerson deletes a person's password, ends their sessions, and returns a new invitation.
func (c *Client) ResetPerson(ctx context.Context, ref string, r PersonReset) (Invitation, error) {
	return call[Invitation](ctx, c, http.MethodPost, apiPath("/people/%s/reset", ref), nil, r)
}

// RemovePerson deletes a person, and ends their sessions and tokens.
func (c *Client) RemovePerson(ctx context.Context, ref string) (RemovedPerson, error) {
	return call[RemovedPerson](ctx, c, http.MethodDelete, apiPath("/people/%s", ref), nil, nil)
}

// DisableAdmin switches off the first administrator and the manager's own password. Only the manager's host can undo it.
func (c *Client) DisableAdmin(ctx context.Context) error {
	return c.exec(ctx, http.MethodPost, apiPath("/people/admin/disable"), nil, nil)
}

// Sessions lists the sessions of a person. With an empty person it lists all that the caller may see.
func (c *Client) Sessions(ctx context.Context, person string) (List[Session], error) {
	q := queryParams{}.add("person", person)
	return call[List[Session]](ctx, c, http.MethodGet, apiPath("/sessions"), url.Values(q), nil)
}

// EndSession ends one session.
func (c *Client) EndSession(ctx context.Context, id string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/sessions/%s", id), nil, nil)
}

// EndSessions ends all sessions of a person.
func (c *Client) EndSessions(ctx context.Context, person string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/people/%s/sessions", person), nil, nil)
}

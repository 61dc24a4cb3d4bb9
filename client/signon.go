package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Group is a group at the provider of single sign-on.
type Group struct {
	Name   string        `json:"name"`
	Roles  []RoleBinding `json:"roles" doc:"roles granted to its members; empty for a group only seen at login"`
	People []string      `json:"people,omitempty" doc:"its members who have logged in"`
}

// GroupChange is the request for SetGroup.
type GroupChange struct {
	Name  string        `json:"name" doc:"exactly as the provider sends it"`
	Roles []RoleBinding `json:"roles" doc:"each replaces the group's role in its cluster, or its global role; the role none removes it. Other roles are kept"`
}

// Identity is a person's account at the provider of single sign-on.
type Identity struct {
	Person      string    `json:"person"`
	Issuer      string    `json:"issuer"`
	Subject     string    `json:"subject"`
	Groups      []string  `json:"groups,omitempty"`
	Claims      []string  `json:"claims,omitempty" doc:"names of the claims that the provider sent"`
	ConfirmedAt time.Time `json:"confirmedAt,omitzero" doc:"when the provider last verified the user; absent after a rejection"`
	Blocked     bool      `json:"blocked,omitempty" doc:"the user was removed from the manager and cannot log in"`
	Problem     string    `json:"problem,omitempty"`
}

// Groups lists the groups that have roles, and then those that people came with.
func (c *Client) Groups(ctx context.Context) (List[Group], error) {
	return call[List[Group]](ctx, c, http.MethodGet, apiPath("/groups"), nil, nil)
}

// SetGroup gives roles to the members of a group.
func (c *Client) SetGroup(ctx context.Context, change GroupChange) (Group, error) {
	return call[Group](ctx, c, http.MethodPut, apiPath("/groups"), nil, change)
}

// RemoveGroup takes all roles from a group.
func (c *Client) RemoveGroup(ctx context.Context, name string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/groups"), url.Values{"name": {name}}, nil)
}

// Identities lists the accounts of the provider that have logged in.
func (c *Client) Identities(ctx context.Context) (List[Identity], error) {
	return call[List[Identity]](ctx, c, http.MethodGet, apiPath("/identities"), nil, nil)
}

// UnblockIdentity lets a person who was removed log in by single sign-on again.
func (c *Client) UnblockIdentity(ctx context.Context, person string) error {
	return c.exec(ctx, http.MethodPost, apiPath("/identities/%s/unblock", person), nil, nil)
}

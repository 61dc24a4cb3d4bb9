package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Version describes a manager's build and its default Talos and Kubernetes versions.
type Version struct {
	Version    string `json:"version" doc:"version of the manager"`
	Commit     string `json:"commit,omitempty" doc:"commit that it was built from, hex"`
	Talos      string `json:"talos" doc:"newest supported Talos version; the default for new clusters"`
	Kubernetes string `json:"kubernetes" doc:"default Kubernetes version for new clusters"`

	ClusterSetup bool `json:"clusterSetup,omitempty" doc:"it supports add-ons, and the field setup of a new cluster"`
	ClusterSpec  bool `json:"clusterSpec,omitempty" doc:"it supports cluster specs, and the fields total and inPool of an order"`
}

// SSHKey is the public key that the manager uses to log in to rescue systems.
type SSHKey struct {
	Public string `json:"public" doc:"in authorized_keys format"`
	SHA256 string `json:"sha256" doc:"fingerprint as shown by ssh-keygen and Hetzner Cloud: SHA256:…"`
	MD5    string `json:"md5" doc:"fingerprint as Robot shows it: aa:bb:…"`
}

// VSwitch is a layer-2 network of dedicated servers.
type VSwitch struct {
	ID           string    `json:"id"`
	Account      Ref       `json:"account"`
	ProviderID   string    `json:"providerID" doc:"vSwitch ID in Robot"`
	Name         string    `json:"name"`
	VLAN         int       `json:"vlan" doc:"4000 to 4091"`
	MissingSince time.Time `json:"missingSince,omitzero" doc:"when its account stopped listing it"`
}

// AuditEvent is an event. It records an action of a user or of the manager.
type AuditEvent struct {
	ID      string    `json:"id"`
	At      time.Time `json:"at"`
	Actor   string    `json:"actor" doc:"name of the token, admin, or talos-manager itself"`
	Verb    string    `json:"verb" doc:"server.install, config.refused, …"`
	Subject string    `json:"subject" doc:"server, cluster, account, …"`
	Target  string    `json:"target" doc:"id of the subject"`
	Text    string    `json:"text"`
}

// EventFilter selects events. Zero fields match everything; the default page size is 100.
type EventFilter struct {
	Subject string `query:"subject" doc:"server, cluster, account, …"`
	Target  string `query:"target" doc:"id of the subject; names work for servers, clusters and accounts, and for rules if subject is rule"`
	Limit   int    `query:"limit" minimum:"1" maximum:"1000" default:"100"`
	Before  string `query:"before" doc:"id of the last event on the previous page"`
}

// AddressCheck is the result of one check of the manager's public address.
type AddressCheck struct {
	What    string `json:"what" doc:"description of the check"`
	Problem string `json:"problem,omitempty" doc:"why the check failed; absent: it passed"`
	Hint    string `json:"hint,omitempty" doc:"how to fix it"`
	Warning bool   `json:"warning,omitempty" doc:"servers may work despite the problem"`
}

// CheckAddress asks the manager to check that servers can use its public address. The checks stop at the first blocking problem.
func (c *Client) CheckAddress(ctx context.Context) (List[AddressCheck], error) {
	return call[List[AddressCheck]](ctx, c, http.MethodPost, apiPath("/address/check"), nil, nil)
}

// Version returns the manager's version.
func (c *Client) Version(ctx context.Context) (Version, error) {
	return call[Version](ctx, c, http.MethodGet, apiPath("/version"), nil, nil)
}

// TalosReleases lists the recent Talos releases that the image factory has and the manager supports, newest first.
func (c *Client) TalosReleases(ctx context.Context) (List[string], error) {
	return call[List[string]](ctx, c, http.MethodGet, apiPath("/talos-releases"), nil, nil)
}

// SSHKey returns the manager's public key for rescue systems.
func (c *Client) SSHKey(ctx context.Context) (SSHKey, error) {
	return call[SSHKey](ctx, c, http.MethodGet, apiPath("/ssh-key"), nil, nil)
}

// VSwitches lists the vSwitches of all accounts.
func (c *Client) VSwitches(ctx context.Context) (List[VSwitch], error) {
	return call[List[VSwitch]](ctx, c, http.MethodGet, apiPath("/vswitches"), nil, nil)
}

// Events lists events, newest first.
func (c *Client) Events(ctx context.Context, f EventFilter) (List[AuditEvent], error) {
	q := queryParams{}.add("subject", f.Subject).add("target", f.Target).addInt("limit", f.Limit).add("before", f.Before)
	return call[List[AuditEvent]](ctx, c, http.MethodGet, apiPath("/events"), url.Values(q), nil)
}

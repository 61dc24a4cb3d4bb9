package client

import (
	"context"
	"net/http"
	"time"
)

// Access describes an issued talosconfig or kubeconfig. It cannot be revoked individually: it stays valid until it expires or
// the cluster's CAs are rotated.
type Access struct {
	Opens string    `json:"opens" enum:"talos,kubernetes"`
	For   string    `json:"for" doc:"who it was issued to"`
	By    string    `json:"by" doc:"who requested it"`
	As    []string  `json:"as" doc:"Talos roles or Kubernetes groups"`
	At    time.Time `json:"at" doc:"when it was issued"`
	Until time.Time `json:"until"`

	Certificate string `json:"certificate,omitempty" doc:"SHA-256 of the client certificate in the file, hex"`
	ID          string `json:"id,omitempty"`
	Dismissed   bool   `json:"dismissed,omitempty" doc:"it was renewed or is no longer used, so its expiry causes no warning"`
}

// NewAccess is the request for GiveAccess: the API, holder, roles and lifetime of a talosconfig or kubeconfig.
type NewAccess struct {
	Opens     string   `json:"opens" enum:"talos,kubernetes"`
	For       string   `json:"for,omitempty" doc:"who it is issued to; for kubernetes, the user name"`
	As        []string `json:"as,omitempty" doc:"Talos roles, such as os:reader (default: os:admin), or Kubernetes groups"`
	Lasts     string   `json:"lasts,omitempty" doc:"lifetime, such as 12h or 30d; one year by default"`
	Endpoints []string `json:"endpoints,omitempty" doc:"endpoints of a talosconfig; the control planes by default"`
	Nodes     []string `json:"nodes,omitempty" doc:"default nodes of talosctl; a control plane by default"`

	Rights    string `json:"rights,omitempty" enum:"view,edit,admin" doc:"role of a kubeconfig; the manager creates the RBAC binding"`
	Namespace string `json:"namespace,omitempty" doc:"namespace of the role, required for edit; cluster-wide by default"`
}

// GivenAccess holds a newly issued talosconfig or kubeconfig.
type GivenAccess struct {
	Config string `json:"config" doc:"talosconfig or kubeconfig, YAML"`
	File   string `json:"file,omitempty" doc:"suggested file name, such as prod-anna.yaml"`
}

// Accesses lists the talosconfigs and kubeconfigs issued for a cluster, newest first.
func (c *Client) Accesses(ctx context.Context, cluster string) (List[Access], error) {
	return call[List[Access]](ctx, c, http.MethodGet, apiPath("/clusters/%s/access", cluster), nil, nil)
}

// GiveAccess issues a talosconfig or kubeconfig with the given roles. The call is recorded in the audit log.
func (c *Client) GiveAccess(ctx context.Context, cluster string, n NewAccess) (GivenAccess, error) {
	return call[GivenAccess](ctx, c, http.MethodPost, apiPath("/clusters/%s/access", cluster), nil, n)
}

// DismissAccess ends the expiry warning of a talosconfig or kubeconfig. The file stays valid until it expires.
func (c *Client) DismissAccess(ctx context.Context, cluster, id string) (Access, error) {
	return call[Access](ctx, c, http.MethodPost, apiPath("/clusters/%s/access/%s/dismiss", cluster, id), nil, nil)
}

package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// NewCertificate is the request for IssueCertificate.
type NewCertificate struct {
	Opens     string `json:"opens" enum:"talos,kubernetes"`
	PublicKey string `json:"publicKey" maxLength:"4096" doc:"ECDSA, Ed25519 or RSA; PEM of the type PUBLIC KEY"`
}

// Certificate is a client certificate of 30 minutes, with all else that a talosconfig or kubeconfig needs but the private key.
type Certificate struct {
	Cluster     string    `json:"cluster" doc:"cluster name"`
	Certificate string    `json:"certificate" doc:"PEM"`
	User        string    `json:"user" doc:"common name of the certificate"`
	As          string    `json:"as" doc:"Talos role or Kubernetes group"`
	At          time.Time `json:"at" doc:"when it was signed, by the manager's clock"`
	Until       time.Time `json:"until"`

	Authorities string   `json:"authorities" doc:"the CAs of the API, PEM; two during a rotation"`
	Endpoints   []string `json:"endpoints" doc:"Kubernetes API URL, or the control plane addresses"`
	Nodes       []string `json:"nodes,omitempty" doc:"default nodes of talosctl"`
	Warnings    []string `json:"warnings,omitempty" doc:"why the cluster may reject it, such as clock skew"`
}

// IssueCertificate has the manager sign a public key, with the caller's rights in the cluster. The call is recorded in the audit
// log.
func (c *Client) IssueCertificate(ctx context.Context, cluster string, n NewCertificate) (Certificate, error) {
	return call[Certificate](ctx, c, http.MethodPost, apiPath("/clusters/%s/certificates", cluster), nil, n)
}

// Values of RemainingAccess.Through.
const (
	ThroughKeys = "keys"
	ThroughFile = "file"
	// ThroughManifests marks a former holder of a Talos certificate, who could read the join token and inline Secrets. A CA
	// rotation does not replace those.
	ThroughManifests = "manifests"
)

// RemainingAccess is access to a cluster that does not end when its holder is removed. A CA rotation ends keys and files.
type RemainingAccess struct {
	Cluster string    `json:"cluster"`
	Holder  string    `json:"holder"`
	Through string    `json:"through" enum:"keys,file,manifests" doc:"CA keys that the holder could have copied, a talosconfig or kubeconfig, or the join token and Secrets in the Talos manifests"`
	Opens   []string  `json:"opens" doc:"talos, kubernetes, or both"`
	As      string    `json:"as" doc:"keys: the holder's role in the manager; otherwise the certificate's roles or groups"`
	Left    time.Time `json:"left,omitzero" doc:"keys: when the holder lost the role; manifests: when the last certificate expired"`
	Until   time.Time `json:"until" doc:"when the file or the CA expires; the year 9999 for manifests, which never do"`
}

// RemainingAccessFilter selects remaining access. Zero fields match everything.
type RemainingAccessFilter struct {
	Cluster string
	Person  string // by name; also after the person is removed
}

// RemainingAccess lists the access to clusters that does not end with a person or token.
func (c *Client) RemainingAccess(ctx context.Context, f RemainingAccessFilter) (List[RemainingAccess], error) {
	query := queryParams{}.add("cluster", f.Cluster).add("person", f.Person)
	return call[List[RemainingAccess]](ctx, c, http.MethodGet, "/api/v1/remaining-access", url.Values(query), nil)
}

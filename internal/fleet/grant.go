package fleet

import "time"

// Grant records a talosconfig or kubeconfig that was issued. The file itself is not stored.
type Grant struct {
	ID        string    `json:"-"`
	ClusterID string    `json:"-"`
	At        time.Time `json:"-"`
	ExpiresAt time.Time `json:"-"`

	API      API      `json:"opens"`
	Holder   string   `json:"for"` // the person or program that uses it
	IssuedBy string   `json:"by"`  // the user who downloaded it
	Roles    []string `json:"as"`  // Talos roles or Kubernetes groups

	// Person is the person behind IssuedBy, which may be a token. It is "" if issued before this was recorded.
	Person      string `json:"person,omitempty"`
	Certificate string `json:"certificate,omitempty"` // SHA-256 of the client certificate, hex; "" if issued before this was recorded
	IsDismissed bool   `json:"dismissed,omitempty"`   // it was renewed, or is no longer used, so its expiry needs no warning
}

// API names the cluster API that a Grant gives access to.
type API string

// The two APIs of a cluster.
const (
	TalosAPI      API = "talos"
	KubernetesAPI API = "kubernetes"
)

// Title returns "Talos" or "Kubernetes".
func (a API) Title() string {
	if a == TalosAPI {
		return "Talos"
	}
	return "Kubernetes"
}

// GrantRenewalWindow is how long before its expiry a grant should be replaced.
const GrantRenewalWindow = 14 * 24 * time.Hour

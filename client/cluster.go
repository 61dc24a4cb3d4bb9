package client

import (
	"context"
	"net/http"
	"time"
)

// Cluster is a Talos and Kubernetes cluster.
type Cluster struct {
	ID                      string       `json:"id"`
	Name                    string       `json:"name"`
	Endpoint                string       `json:"endpoint" doc:"https://HOST:PORT of the Kubernetes API"`
	EndpointNote            string       `json:"endpointNote,omitempty" doc:"a possible problem with the endpoint; not in lists"`
	SchematicNote           string       `json:"schematicNote,omitempty" doc:"upgrade needed by nodes with unknown images; only in the response to a schematic change"`
	TalosVersion            string       `json:"talosVersion" doc:"Talos version that its nodes run, or will run if the cluster is new"`
	KubernetesVersion       string       `json:"kubernetesVersion" doc:"Kubernetes version that its nodes run, or will run if the cluster is new"`
	WantedTalosVersion      string       `json:"wantedTalosVersion,omitempty" doc:"target Talos version, if it differs from the running one; new nodes get it"`
	WantedKubernetesVersion string       `json:"wantedKubernetesVersion,omitempty" doc:"target Kubernetes version, if it differs from the running one; new nodes still get the running one"`
	KubernetesProgress      string       `json:"kubernetesProgress,omitempty" doc:"progress of an unfinished Kubernetes upgrade, as text"`
	ConfigForm              string       `json:"configForm,omitempty" doc:"config version of its machine configs and patches, if it differs from talosVersion; upgrades do not change it"`
	Config                  *Ref         `json:"config,omitempty" doc:"default config of its servers"`
	Schematic               *Ref         `json:"schematic,omitempty" doc:"default schematic of its servers; absent: the plain one"`
	VSwitch                 *Ref         `json:"vSwitch,omitempty"`
	PrivateNetwork          string       `json:"privateNetwork,omitempty"`
	PrivateMTU              int          `json:"privateMTU,omitempty"`
	LoadBalancer            string       `json:"loadBalancer,omitempty"`
	BalancerState           string       `json:"balancerState,omitempty" doc:"load balancer targets or error, as text"`
	BalancerEndpoint        string       `json:"balancerEndpoint,omitempty" doc:"https://ADDRESS:PORT of the Kubernetes API on its load balancer"`
	CloudNetwork            string       `json:"cloudNetwork,omitempty"`
	DiskPolicy              string       `json:"diskPolicy,omitempty"`
	Firewall                bool         `json:"firewall,omitempty" doc:"the firewall is enabled"`
	Servers                 ServerCounts `json:"servers"`
	Condition               *Condition   `json:"condition,omitempty" doc:"summary of its health"`
	HasCauses               bool         `json:"hasCauses,omitempty" doc:"its health lists faults or warnings"`
	Vitals                  *Vitals      `json:"vitals,omitempty" doc:"state at the last check; absent: not checked yet"`
	CreatedAt               time.Time    `json:"createdAt"`
	BootstrapServer         *Ref         `json:"bootstrapServer,omitempty" doc:"control plane that was chosen to bootstrap etcd"`
	BootstrappedAt          time.Time    `json:"bootstrappedAt,omitzero" doc:"absent: not bootstrapped yet"`
	Authorities             []string     `json:"authorities,omitempty" doc:"SHA-256 fingerprints of its CAs for Talos and Kubernetes, hex; only when one cluster is shown"`
	FormerAuthorities       []string     `json:"formerAuthorities,omitempty" doc:"SHA-256 fingerprints of its CAs before a rotation, hex"`
	Spec                    *ClusterSpec `json:"spec,omitempty" doc:"set if the manager orders its control planes; only when one cluster is shown"`
	// TakenOver and NotTakenOver are set only by CreateCluster.
	TakenOver    []string `json:"takenOver,omitempty" doc:"settings imported from the machine config of a running cluster; only in the response to its creation"`
	NotTakenOver []string `json:"notTakenOver,omitempty" doc:"settings of that config that were not imported, with the reason"`
}

// ServerCounts counts a cluster's servers by role and readiness.
type ServerCounts struct {
	ControlPlanes      int `json:"controlPlanes"`
	ReadyControlPlanes int `json:"readyControlPlanes"`
	Workers            int `json:"workers"`
	ReadyWorkers       int `json:"readyWorkers"`
}

// NewCluster is the request for CreateCluster. ClusterChange documents the fields that both types have.
type NewCluster struct {
	Name              string `json:"name" flag:"-" doc:"1 to 63 of a-z, 0-9 and '-'"`
	Endpoint          string `json:"endpoint" required:"false" doc:"https://HOST:6443 of the Kubernetes API: a load balancer, a DNS name or the first control plane; default: from the machine config in secrets, else the address of the load balancer"`
	TalosVersion      string `json:"talosVersion,omitempty" doc:"Talos version, like v1.14.1, or v1.14 for its latest patch; default: from the machine config in secrets, else from TALOS_AMD64_IMAGE_URL, else the latest known"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" doc:"Kubernetes version, like v1.36.3 or v1.36; default: from the machine config in secrets, else the default of the Talos version"`
	Config            string `json:"config,omitempty"`
	Schematic         string `json:"schematic,omitempty"`
	VSwitch           string `json:"vSwitch,omitempty"`
	PrivateNetwork    string `json:"privateNetwork,omitempty"`
	PrivateMTU        int    `json:"privateMTU,omitempty"`
	LoadBalancer      string `json:"loadBalancer,omitempty"`
	CloudNetwork      string `json:"cloudNetwork,omitempty"`
	DiskPolicy        string `json:"diskPolicy,omitempty"`
	Secrets           string `json:"secrets,omitempty" writeOnly:"true" doc:"secrets of an existing cluster to adopt: secrets.yaml from talosctl gen secrets, or a control plane machine config, whose versions, networks and settings are also imported; absent: generated"`
	Firewall          bool   `json:"firewall,omitempty" doc:"enable the firewall, so that nodes expose only required ports; cannot be combined with secrets"`

	Setup *ClusterSetup `json:"setup,omitempty" flag:"-" form:"-" doc:"add-ons and patches; cannot be combined with secrets"`
}

// ClusterChange is a partial update of a cluster. Nil fields stay unchanged. New versions take effect on a running cluster only
// through an upgrade.
type ClusterChange struct {
	TalosVersion      *string `json:"talosVersion,omitempty" form:"talos" doc:"Talos version for new nodes; running nodes keep theirs until they are upgraded"`
	KubernetesVersion *string `json:"kubernetesVersion,omitempty" form:"kubernetes" doc:"Kubernetes version for its nodes; a running cluster keeps its version until it is upgraded"`
	ConfigForm        *string `json:"configForm,omitempty" flag:"config-version" form:"-" doc:"Talos version whose config format the machine configs and patches use; at most the cluster's Talos version"`
	Config            *string `json:"config,omitempty" doc:"default config for its servers, by name or id; \"\" for none"`
	Schematic         *string `json:"schematic,omitempty" doc:"default schematic for its servers, by name or id; \"\" for the plain one"`
	VSwitch           *string `json:"vSwitch,omitempty" flag:"vswitch" form:"vswitch" doc:"id of the vSwitch that connects its dedicated servers; \"\" for none"`
	PrivateNetwork    *string `json:"privateNetwork,omitempty" form:"network" label:"private network" placeholder:"10.0.0.0/16" doc:"CIDR that contains the private addresses of its servers, like 10.0.0.0/16; may be empty"`
	PrivateMTU        *int    `json:"privateMTU,omitempty" form:"mtu" label:"MTU" row:"private MTU" placeholder:"provider default" doc:"MTU of the private network: 1400 in a vSwitch, 1450 in a Cloud network; 0 for the provider's default"`
	LoadBalancer      *string `json:"loadBalancer,omitempty" label:"load balancer" doc:"existing Hetzner Cloud load balancer to keep pointed at the healthy control planes, by name or id; may be empty"`
	CloudNetwork      *string `json:"cloudNetwork,omitempty" label:"Cloud network" doc:"existing Hetzner Cloud network that new Cloud servers join, by name or id; may be empty"`
	DiskPolicy        *string `json:"diskPolicy,omitempty" form:"disks" label:"disk policy" values:"clean-only,wipe-ours,wipe-all" empty:"clean-only" doc:"what installs may overwrite without confirmation; \"\" for the default"`
	Why               string  `json:"why,omitempty" flag:"reason" doc:"reason to record in the event"`
	// NextInstall has the same meaning as in LayerSave.
	NextInstall bool `json:"nextInstall,omitempty" doc:"if the change would break a running node, save it for the node's next install"`
}

// UpdateCluster changes a cluster's settings. It fails if the change would break a server's machine config. Running machines are
// not changed.
func (c *Client) UpdateCluster(ctx context.Context, ref string, change ClusterChange) (Cluster, error) {
	return call[Cluster](ctx, c, http.MethodPatch, apiPath("/clusters/%s", ref), nil, change)
}

// Clusters lists the clusters.
func (c *Client) Clusters(ctx context.Context) (List[Cluster], error) {
	return call[List[Cluster]](ctx, c, http.MethodGet, apiPath("/clusters"), nil, nil)
}

// Cluster returns a cluster by ID or name.
func (c *Client) Cluster(ctx context.Context, ref string) (Cluster, error) {
	return call[Cluster](ctx, c, http.MethodGet, apiPath("/clusters/%s", ref), nil, nil)
}

// CreateCluster stores a new cluster. It does not touch any machine.
func (c *Client) CreateCluster(ctx context.Context, n NewCluster) (Cluster, error) {
	return call[Cluster](ctx, c, http.MethodPost, apiPath("/clusters"), nil, n)
}

// Secrets holds the secrets of an existing cluster.
type Secrets struct {
	Secrets string `json:"secrets" minLength:"1" writeOnly:"true" doc:"secrets.yaml from talosctl gen secrets, or a control plane machine config"`
}

// ReplaceSecrets replaces a cluster's secrets. It fails once any machine may have the original ones.
func (c *Client) ReplaceSecrets(ctx context.Context, ref, secrets string) (Cluster, error) {
	return call[Cluster](ctx, c, http.MethodPut, apiPath("/clusters/%s/secrets", ref), nil, Secrets{secrets})
}

// ClusterEndpoint is the request for SetClusterEndpoint.
type ClusterEndpoint struct {
	Endpoint         string `json:"endpoint" flag:"-" doc:"https://HOST:6443, where HOST is a load balancer, a DNS name or a control plane"`
	InvalidateTokens bool   `json:"invalidateTokens,omitempty" doc:"accept that pod tokens are invalid until the pods restart; required for a new endpoint before Talos 1.14"`
}

// SetClusterEndpoint starts an operation that changes the Kubernetes API endpoint of a cluster and its running nodes. The API
// servers restart, but no node reboots. To preview it, pass e to PreviewOperation with the kind "cluster.endpoint".
func (c *Client) SetClusterEndpoint(ctx context.Context, ref string, e ClusterEndpoint) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/clusters/%s/endpoint", ref), nil, e)
}

// DeleteCluster deletes a cluster and its secrets. It fails while servers belong to the cluster.
func (c *Client) DeleteCluster(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/clusters/%s", ref), nil, nil)
}

// BootstrapCluster starts etcd on a new cluster. A cluster is bootstrapped only once.
func (c *Client) BootstrapCluster(ctx context.Context, ref string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/clusters/%s/bootstrap", ref), nil, nil)
}

// Talosconfig issues an admin talosconfig as YAML. The call is recorded in the audit log.
func (c *Client) Talosconfig(ctx context.Context, ref string) ([]byte, error) {
	return c.getYAML(ctx, apiPath("/clusters/%s/talosconfig", ref), nil)
}

// Kubeconfig fetches an admin kubeconfig from a control plane as YAML. The call is recorded in the audit log.
func (c *Client) Kubeconfig(ctx context.Context, ref string) ([]byte, error) {
	return c.getYAML(ctx, apiPath("/clusters/%s/kubeconfig", ref), nil)
}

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
	EndpointNote            string       `json:"endpointNote,omitempty" doc:"a possible mistake in the endpoint; not in lists"`
	TalosVersion            string       `json:"talosVersion" doc:"what its nodes run; before it runs, what they will"`
	KubernetesVersion       string       `json:"kubernetesVersion" doc:"likewise"`
	WantedTalosVersion      string       `json:"wantedTalosVersion,omitempty" doc:"what its nodes are to run, if that is another version; new nodes get it"`
	WantedKubernetesVersion string       `json:"wantedKubernetesVersion,omitempty" doc:"likewise, but new nodes get what runs"`
	KubernetesProgress      string       `json:"kubernetesProgress,omitempty" doc:"for people: how far an upgrade of Kubernetes is that is not finished, as half-way to v1.37.1"`
	ConfigForm              string       `json:"configForm,omitempty" doc:"Talos version in whose form its machine configs and patches are written, if that is another one: an upgrade keeps the form"`
	Config                  *Ref         `json:"config,omitempty" doc:"default of its servers"`
	Schematic               *Ref         `json:"schematic,omitempty" doc:"default of its servers; absent: the plain one"`
	VSwitch                 *Ref         `json:"vSwitch,omitempty"`
	PrivateNetwork          string       `json:"privateNetwork,omitempty"`
	PrivateMTU              int          `json:"privateMTU,omitempty"`
	DiskPolicy              string       `json:"diskPolicy,omitempty"`
	Servers                 ServerCounts `json:"servers"`
	Condition               *Condition   `json:"condition,omitempty" doc:"how it does"`
	Vitals                  *Vitals      `json:"vitals,omitempty" doc:"state at the last check; absent: not checked yet"`
	CreatedAt               time.Time    `json:"createdAt"`
	BootstrapServer         *Ref         `json:"bootstrapServer,omitempty" doc:"control plane that was chosen to bootstrap etcd"`
	BootstrappedAt          time.Time    `json:"bootstrappedAt,omitzero" doc:"absent: not yet"`
	FormerAuthorities       []string     `json:"formerAuthorities,omitempty" doc:"SHA-256 of the certificate authorities that it had before an exchange, in hex"`
	// TakenOver and NotTakenOver are in the answer of CreateCluster alone.
	TakenOver    []string `json:"takenOver,omitempty" doc:"what the machine config of a cluster that runs already said, and is in records now; only when it is created"`
	NotTakenOver []string `json:"notTakenOver,omitempty" doc:"what that config says otherwise, and why it is not taken over"`
}

// ServerCounts says how many servers a cluster has.
type ServerCounts struct {
	ControlPlanes      int `json:"controlPlanes"`
	ReadyControlPlanes int `json:"readyControlPlanes"`
	Workers            int `json:"workers"`
	ReadyWorkers       int `json:"readyWorkers"`
}

// NewCluster is what a cluster is made from. ClusterChange documents the fields that both have.
type NewCluster struct {
	Name              string `json:"name" flag:"-" doc:"1 to 63 of a-z, 0-9 and '-'"`
	Endpoint          string `json:"endpoint" required:"false" doc:"https://HOST:6443 of the Kubernetes API: a load balancer, a DNS name or the first control plane; default: as the machine config in secrets says"`
	TalosVersion      string `json:"talosVersion,omitempty" doc:"Talos version, as v1.14.1; default: as the machine config in secrets says, else that of TALOS_AMD64_IMAGE_URL, else the newest known"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" doc:"Kubernetes version, as v1.36.3; default: as the machine config in secrets says, else the one that the Talos version brings"`
	Config            string `json:"config,omitempty"`
	Schematic         string `json:"schematic,omitempty"`
	VSwitch           string `json:"vSwitch,omitempty"`
	PrivateNetwork    string `json:"privateNetwork,omitempty"`
	PrivateMTU        int    `json:"privateMTU,omitempty"`
	DiskPolicy        string `json:"diskPolicy,omitempty"`
	Secrets           string `json:"secrets,omitempty" writeOnly:"true" doc:"of a cluster that exists, to take over: secrets.yaml of talosctl gen secrets, or the machine config of one of its control planes, whose versions, networks and settings are taken over too; absent: made"`
}

// ClusterChange changes a cluster's record; what is absent stays. The versions of a cluster that runs change by an upgrade.
type ClusterChange struct {
	TalosVersion      *string `json:"talosVersion,omitempty" form:"talos" doc:"Talos version for its nodes; running nodes keep theirs until they are upgraded, new ones get this"`
	KubernetesVersion *string `json:"kubernetesVersion,omitempty" form:"kubernetes" doc:"Kubernetes version for its nodes; those of a running cluster keep theirs until it is upgraded"`
	ConfigForm        *string `json:"configForm,omitempty" form:"-" doc:"Talos version in whose form machine configs and patches are written: after an upgrade, the new one; not later than its Talos version"`
	Config            *string `json:"config,omitempty" doc:"config of its servers, by name or id; \"\" for none"`
	Schematic         *string `json:"schematic,omitempty" doc:"schematic of its servers, by name or id; \"\" for the plain one"`
	VSwitch           *string `json:"vSwitch,omitempty" flag:"vswitch" form:"vswitch" doc:"id of the vSwitch that joins its dedicated servers; \"\" for none"`
	PrivateNetwork    *string `json:"privateNetwork,omitempty" form:"network" label:"private network" placeholder:"10.0.0.0/16" doc:"network that contains the private addresses of its servers, as 10.0.0.0/16; may be empty"`
	PrivateMTU        *int    `json:"privateMTU,omitempty" form:"mtu" label:"MTU" row:"private MTU" placeholder:"what the provider has" doc:"MTU of the private network: 1400 in a vSwitch, 1450 in a Cloud network; 0 for what the provider has"`
	DiskPolicy        *string `json:"diskPolicy,omitempty" form:"disks" label:"disk policy" values:"clean-only,wipe-ours,wipe-all" empty:"clean-only" doc:"what installs of its servers may overwrite without a question"`
	Why               string  `json:"why,omitempty" doc:"reason; the events show it"`
	// NextInstall is that of LayerSave.
	NextInstall bool `json:"nextInstall,omitempty" doc:"save it for the next install: running nodes would not survive it, and keep the config that they have"`
}

// UpdateCluster changes a cluster's record. It is refused if that would break a server. Machines keep what they have.
func (c *Client) UpdateCluster(ctx context.Context, ref string, change ClusterChange) (v Cluster, err error) {
	return v, c.call(ctx, http.MethodPatch, at("/clusters/%s", ref), nil, change, &v)
}

// Clusters lists the clusters.
func (c *Client) Clusters(ctx context.Context) (l List[Cluster], err error) {
	return l, c.call(ctx, http.MethodGet, at("/clusters"), nil, nil, &l)
}

// Cluster reads one by id or name.
func (c *Client) Cluster(ctx context.Context, ref string) (v Cluster, err error) {
	return v, c.call(ctx, http.MethodGet, at("/clusters/%s", ref), nil, nil, &v)
}

// CreateCluster keeps a new cluster; no machine is touched.
func (c *Client) CreateCluster(ctx context.Context, n NewCluster) (v Cluster, err error) {
	return v, c.call(ctx, http.MethodPost, at("/clusters"), nil, n, &v)
}

// Secrets are those of a cluster that exists.
type Secrets struct {
	Secrets string `json:"secrets" minLength:"1" writeOnly:"true" doc:"secrets.yaml of talosctl gen secrets, or the machine config of a control plane"`
}

// ReplaceSecrets gives a cluster other secrets. It is refused as soon as a machine may have those that it was made with.
func (c *Client) ReplaceSecrets(ctx context.Context, ref, secrets string) (v Cluster, err error) {
	return v, c.call(ctx, http.MethodPut, at("/clusters/%s/secrets", ref), nil, Secrets{secrets}, &v)
}

// ClusterEndpoint is another address for the Kubernetes API of a cluster.
type ClusterEndpoint struct {
	Endpoint         string `json:"endpoint" doc:"https://HOST:6443, where HOST is a load balancer, a DNS name or a control plane"`
	InvalidateTokens bool   `json:"invalidateTokens,omitempty" doc:"accept that pods lose their tokens until they restart; a new endpoint needs this before Talos 1.14"`
}

// SetClusterEndpoint gives a cluster another endpoint, and tells the nodes that run. No node reboots; the API servers restart.
// PreviewOperation takes the same e, with the kind "cluster.endpoint".
func (c *Client) SetClusterEndpoint(ctx context.Context, ref string, e ClusterEndpoint) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/clusters/%s/endpoint", ref), nil, e, &o)
}

// DeleteCluster forgets a cluster and its secrets. It is refused while servers belong to it.
func (c *Client) DeleteCluster(ctx context.Context, ref string) error {
	return c.call(ctx, http.MethodDelete, at("/clusters/%s", ref), nil, nil, nil)
}

// BootstrapCluster starts etcd of a new cluster, which is done once in its life.
func (c *Client) BootstrapCluster(ctx context.Context, ref string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/clusters/%s/bootstrap", ref), nil, nil, &o)
}

// Talosconfig makes an admin talosconfig, YAML. This is noted in the events.
func (c *Client) Talosconfig(ctx context.Context, ref string) ([]byte, error) {
	return c.text(ctx, at("/clusters/%s/talosconfig", ref), nil)
}

// Kubeconfig fetches an admin kubeconfig from a control plane, YAML. This is noted in the events.
func (c *Client) Kubeconfig(ctx context.Context, ref string) ([]byte, error) {
	return c.text(ctx, at("/clusters/%s/kubeconfig", ref), nil)
}

package world

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
)

// Kubernetes is the part of the Kubernetes simulator (package kubeapi) that Talos nodes use. A control plane node serves its
// cluster's API while its static pod runs, and every node has a kubelet that registers it. The interface keeps talosnode from
// importing kubeapi; package simulator connects the two.
type Kubernetes interface {
	// ServeAPI serves the cluster's API on l until ctx ends, and then closes l. The cluster's state is in etcd, so it outlives
	// any one API server.
	ServeAPI(ctx context.Context, cluster string, l net.Listener, c APIServer)
	// RunKubelet registers the node and keeps it Ready while the API is reachable, until ctx ends. If ctx ends without a call to
	// NodeShutdown, the node turns Unknown after 40 s of simulated time.
	RunKubelet(ctx context.Context, cluster string, k Kubelet)
	// NodeShutdown records a graceful shutdown: the node turns NotReady at once, and Talos cordons it unless it only reboots. It
	// reports whether Kubernetes refused the cordon.
	NodeShutdown(cluster, node string, cordoned bool) (refused bool)
	// ApplyManifests does one round of Talos' ManifestApplyController. Built-in objects are created with the cluster, so
	// they are only recorded in the inventory.
	ApplyManifests(cluster string, builtIn, inline []map[string]any) error
	// DeleteCluster discards the state of a cluster whose etcd was wiped.
	DeleteCluster(cluster string)
	// Snapshot saves the state of a cluster and returns an ID for Restore.
	Snapshot(cluster string) int
	// Restore resets a cluster to a snapshot.
	Restore(cluster string, snapshot int)
}

// APIServer is the configuration of one kube-apiserver.
type APIServer struct {
	Node        string      // node name
	Version     string      // v1.36.3
	TLS         *tls.Config // server certificate, and ClientCAs = the Kubernetes CA
	RootCAs     []byte      // PEM CAs that pods are given to trust
	IssuerCA    []byte      // PEM CA of its own certificate
	AcceptedCAs []byte      // PEM CAs of the kubelets it accepts
	HasQuorum   func() bool // whether the cluster's etcd accepts writes
	Flannel     Flannel     // created with the cluster
	NoKubeProxy bool
}

// Flannel is the CNI that Talos installs. The zero value is its default.
type Flannel struct {
	Disabled  bool
	Backend   string // "": vxlan
	Port      uint16 // 0: 4789
	MTU       uint32 // 0: the link's
	ExtraArgs []string
}

// Kubelet is the configuration of one kubelet.
type Kubelet struct {
	Node           string
	Version        string // v1.36.3
	TalosVersion   string // v1.14.1
	Arch           string
	ControlPlane   bool
	Schedulable    bool              // control plane without the taint (allowSchedulingOnControlPlanes)
	BootID         string            // changes with each boot; default: generated
	ServingCSR     bool              // rotate-server-certificates: requests a serving certificate, which needs approval
	IssuerCA       []byte            // PEM CA of its client certificate; nil: every API server accepts it
	TrustedCAs     []byte            // PEM CAs of the API servers it trusts; nil: all
	Addresses      []netip.Addr      // internal addresses
	HostAddresses  []netip.Addr      // of its machine; node ports listen on the first
	Labels         map[string]string // from the machine config; Talos adds them seconds later
	Taints         map[string]string // key -> "value:Effect"
	Annotations    map[string]string
	JoinLabels     map[string]string // set when the kubelet registers a new node
	JoinTaints     []Taint
	Cores          int
	MemoryBytes    int64
	Load           *Load // follows the running pods; nil: the node has no metrics
	CanReachAPI    func() bool
	Down           <-chan struct{}          // closed when its machine leaves this boot; nil: never
	FlannelAddress func() netip.Addr        // where Flannel's tunnel ends; nil: it does not run
	APIServerNode  func() string            // node whose API server it uses; nil: any that accepts it
	StaticPods     func() map[string]string // images of a control plane's static pods by name; nil: derived from its API server's version
	SecretsVersion func(name string) int    // version of the credentials that a static pod runs with; nil: the first
}

type Taint struct{ Key, Value, Effect string }

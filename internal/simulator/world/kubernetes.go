package world

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
)

// Kubernetes is what Talos nodes need of the Kubernetes simulator (package kubeapi): a control plane node
// serves its cluster's API while its static pod runs, and every node has a kubelet that registers it. Package
// talosnode uses it without knowing kubeapi; package simulator joins them.
type Kubernetes interface {
	// ServeAPI serves the API of the cluster on l until ctx ends. The state of a cluster lives in its etcd, so
	// it outlasts any one API server. It closes l.
	ServeAPI(ctx context.Context, cluster string, l net.Listener, c APIServer)
	// RunKubelet registers the node and keeps it Ready until ctx ends, as long as the API answers. When ctx ends
	// without GoingDown, the node turns Unknown after 40 s of the world.
	RunKubelet(ctx context.Context, cluster string, k Kubelet)
	// GoingDown says that the node shuts down on purpose: NotReady at once, and cordoned by Talos unless it only reboots.
	// It reports whether Kubernetes has refused the cordon.
	NodeShutdown(cluster, node string, cordoned bool) (refused bool)
	// Forget throws the state of a cluster away: its etcd was wiped.
	DeleteCluster(cluster string)
	// Snapshot keeps the state of a cluster, and returns a number for Restore.
	Snapshot(cluster string) int
	// Restore takes a cluster back to that state.
	Restore(cluster string, snapshot int)
}

// APIServer is the configuration of one kube-apiserver.
type APIServer struct {
	Node      string      // its node's name
	Version   string      // v1.36.3
	TLS       *tls.Config // server certificate, and ClientCAs = the Kubernetes CA
	Roots     []byte      // authorities in PEM that pods are told to believe
	Issuer    []byte      // authority of its own certificate, in PEM
	Accepts   []byte      // authorities in PEM whose kubelets it lets in
	HasQuorum func() bool // etcd of the cluster can write
}

// Kubelet is the configuration of one kubelet.
type Kubelet struct {
	Node         string
	Version      string // v1.36.3
	TalosVersion string // v1.14.1
	Arch         string
	ControlPlane bool
	Schedulable  bool              // a control plane that takes pods (allowSchedulingOnControlPlanes): no taint
	BootID       string            // of the kernel, another one after each boot; default: made up
	UUID         string            // SMBIOS system UUID; default: made from the name
	ServingCSR   bool              // rotate-server-certificates: asks for a serving certificate, which somebody approves
	Authority    []byte            // that signed its client certificate, in PEM; nil: every API server lets it in
	Trusts       []byte            // authorities in PEM whose API servers it talks to; nil: all
	Addresses    []netip.Addr      // internal addresses
	Labels       map[string]string // from the machine config; Talos adds them seconds later
	Taints       map[string]string // key -> "value:Effect"
	Annotations  map[string]string
	JoinLabels   map[string]string // that the kubelet registers a new node with
	JoinTaints   []Taint
	Cores        int
	MemoryBytes  int64
	Endpoint     func() bool              // the API can be reached from this node
	Server       func() string            // the node whose API server it talks to; nil: any that accepts it
	StaticPods   func() map[string]string // images of a control plane's static pods by name; nil: those of its API server's version
	Credentials  func(name string) int    // version of those that a static pod runs with; nil: the first
}

// Taint is a taint of a node.
type Taint struct{ Key, Value, Effect string }

package fleet

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strconv"
)

// Firewall is a cluster's firewall: what people have set, what was observed, and the rules that follow from both.
type Firewall struct {
	ClusterID string
	Settings  FirewallSettings
	Network   ClusterNetwork
	Ingress   ClusterIngress
}

// FirewallSettings are the choices of people. Package firewall parses them.
type FirewallSettings struct {
	On bool `json:"on,omitempty"`
	// Kubernetes and Talos list the networks that may reach these APIs, besides the manager and the nodes. An empty list means
	// everywhere for Kubernetes, and nobody for Talos.
	Kubernetes []string `json:"kubernetes,omitempty"`
	Talos      []string `json:"talos,omitempty"`
	Ports      []string `json:"ports,omitempty"`   // "web: tcp 80,443 from everywhere"
	Manager    []string `json:"manager,omitempty"` // the networks that the manager connects from; empty: as measured
	CNI        string   `json:"cni,omitempty"`     // a CNI whose ports are open before it runs
	TalosOnly  bool     `json:"talosOnly,omitempty"`
}

// ClusterIngress holds the rules that are part of the machine configs of a cluster. It is zero while the firewall is off.
type ClusterIngress struct {
	ControlPlanes Ingress `json:"controlPlanes,omitzero"`
	Workers       Ingress `json:"workers,omitzero"`
	Tunneled      bool    `json:"tunneled,omitempty"` // the rules rely on KubeSpan between all nodes
}

// Of returns the rules for the nodes of a role.
func (c ClusterIngress) Of(role Role) Ingress {
	if role == ControlPlane {
		return c.ControlPlanes
	}
	return c.Workers
}

// Ingress is a set of rules for Talos' ingress firewall. Everything that no rule allows is dropped, unless the set is empty.
type Ingress struct {
	Rules []IngressRule `json:"rules,omitempty"`
	Hash  string        `json:"hash,omitempty"` // of Rules; "" if there are none
}

// NewIngress returns the set of these rules.
func NewIngress(rules []IngressRule) Ingress {
	if len(rules) == 0 {
		return Ingress{}
	}
	return Ingress{rules, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, rules)))[:32]}
}

// IngressRule opens ports to some networks. It becomes one document of a machine config.
type IngressRule struct {
	Name     string         `json:"name"`
	Protocol Protocol       `json:"protocol"`
	Ports    []PortRange    `json:"ports"`
	From     []netip.Prefix `json:"from"`
}

// Protocol is a protocol that Talos' firewall can let in.
type Protocol string

const (
	TCP Protocol = "tcp"
	UDP Protocol = "udp"
)

// PortRange is the ports from First to Last, inclusive.
type PortRange struct {
	First uint16 `json:"first"`
	Last  uint16 `json:"last"`
}

// Port returns the range of a single port.
func Port(port uint16) PortRange { return PortRange{port, port} }

func (r PortRange) Contains(port uint16) bool { return r.First <= port && port <= r.Last }

// String returns "80" or "2379-2380".
func (r PortRange) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// NodeNetwork is what a machine config, or a running node, means for the firewall.
type NodeNetwork struct {
	// Addresses are the static addresses of a config, and all addresses of a running node.
	Addresses []netip.Addr   `json:"addresses,omitempty"`
	Subnets   []netip.Prefix `json:"subnets,omitempty"` // from which the kubelet and etcd take their addresses, if the config says
	KubeSpan  bool           `json:"kubeSpan,omitempty"`
	// Tunneled is set if all traffic to known nodes takes KubeSpan's tunnel, or is dropped.
	Tunneled   bool           `json:"tunneled,omitempty"`
	PeersUp    bool           `json:"peersUp,omitempty"`    // of a running node: KubeSpan has peers, and all are up
	Ingress    string         `json:"ingress,omitempty"`    // Ingress.Hash of the firewall's rules in the config
	OtherRules int            `json:"otherRules,omitempty"` // the number of rule documents that come from patches
	Blocks     bool           `json:"blocks,omitempty"`     // it closes all ports that no rule opens
	APIPort    uint16         `json:"apiPort,omitempty"`    // of Kubernetes, on a control plane
	Untainted  bool           `json:"untainted,omitempty"`  // a control plane that runs ordinary pods
	Pods       []netip.Prefix `json:"pods,omitempty"`
	Flannel    uint16         `json:"flannel,omitempty"` // the VXLAN port, if Talos installs Flannel
	HostDNS    bool           `json:"hostDNS,omitempty"` // CoreDNS forwards to the node's DNS cache
	Listeners  []Listener     `json:"listeners,omitempty"`
	// FirstLocalPort is the start of net.ipv4.ip_local_port_range, if the config sets it.
	FirstLocalPort uint16 `json:"firstLocalPort,omitempty"`
	// TalosFrom are the sources of the firewall's rule for the Talos API.
	TalosFrom []netip.Prefix `json:"talosFrom,omitempty"`
}

// Listener is a port on which an optional feature of a machine config expects traffic.
type Listener struct {
	Feature  string         `json:"feature"` // "etcd metrics"
	Protocol Protocol       `json:"protocol"`
	Port     uint16         `json:"port"`
	From     []netip.Prefix `json:"from,omitempty"`     // empty: the cluster's nodes and pods
	AllNodes bool           `json:"allNodes,omitempty"` // a control plane configures it for workers too
}

// ClusterNetwork is what Kubernetes reports about the network of a cluster.
type ClusterNetwork struct {
	CNIs []CNI          `json:"cnis,omitempty"`
	Pods []netip.Prefix `json:"pods,omitempty"` // the networks that the CNIs hand out, if they have their own
	// Strangers are the Kubernetes nodes that the manager has no record of, such as an autoscaler's.
	Strangers []KubernetesNode `json:"strangers,omitempty"`
	// Private is set if all kubelets and tunnels use addresses of the cluster's private network.
	Private bool `json:"private,omitempty"`
	// Balancer is set if the cluster's endpoint is not known to lead straight to a node.
	Balancer  bool            `json:"balancer,omitempty"`
	Published []PublishedPort `json:"published,omitempty"`
}

// KubernetesNode holds the addresses of a node, as Kubernetes has them.
type KubernetesNode struct {
	Name         string       `json:"name"`
	ControlPlane bool         `json:"controlPlane,omitempty"`
	Addresses    []netip.Addr `json:"addresses"`
	InUse        []netip.Addr `json:"inUse,omitempty"` // at which other nodes reach its kubelet and its tunnel
}

// The CNIs whose ports the firewall knows.
const (
	Flannel = "flannel"
	Cilium  = "cilium"
	Calico  = "calico"
)

// CNI is a network plugin that runs in a cluster.
type CNI struct {
	Name          string `json:"name"`
	TunnelPort    uint16 `json:"tunnelPort,omitempty"` // UDP port of VXLAN or Geneve; 0 if pods' packets travel as they are
	WireGuard     bool   `json:"wireGuard,omitempty"`
	ReplacesProxy bool   `json:"replacesProxy,omitempty"` // it serves NodePorts before Talos' rules see them
	// Unsupported names a protocol that the CNI uses and Talos' firewall cannot let in, such as "IP-in-IP".
	Unsupported string `json:"unsupported,omitempty"`
}

// PublishedPort is a port of the nodes that a service or a pod listens on.
type PublishedPort struct {
	Owner    string   `json:"owner"` // "service ingress/nginx"
	Protocol Protocol `json:"protocol"`
	Port     uint16   `json:"port"`
}

// RestrictsKubernetes reports whether only some CIDRs reach the Kubernetes API. That would block a load balancer.
func (s FirewallSettings) RestrictsKubernetes() bool { return s.On && len(s.Kubernetes) > 0 }

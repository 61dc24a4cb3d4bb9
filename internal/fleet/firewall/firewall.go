// Package firewall decides which ports of a cluster's nodes are open to whom. It turns people's settings and the facts about a
// cluster into a Plan, and compiles that for Talos, Robot and the Cloud. It is pure: it does no I/O and reads no clock.
//
// A plan always lets in every address that a member has or is about to get. So a node can go from one plan to the next in a single
// step, and the order of nodes does not matter.
package firewall

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Facts holds everything besides the settings that determines a plan.
type Facts struct {
	Cluster  string // its name, for messages
	Members  []Member
	Private  netip.Prefix // the cluster's private network; invalid if it has none
	Network  fleet.ClusterNetwork
	Balancer string // the name of the cluster's load balancer, or ""
	Manager  Manager
	Pods     []netip.Prefix
	APIPort  uint16 // of Kubernetes
	Flannel  uint16 // the VXLAN port, if Talos installs Flannel
	// KubeSpan is set if any node has it or is about to. Tunneled is set if all traffic between nodes takes it, and will go on to.
	KubeSpan, Tunneled   bool
	ControlPlanesRunPods bool // so they serve the own ports of workers too
	// CloudNetwork is where the load balancers of a private cluster connect from. It is invalid for other clusters.
	CloudNetwork netip.Prefix

	// See fleet.NodeNetwork.
	HostDNS                                bool
	FirstLocalPort                         uint16
	ControlPlaneListeners, WorkerListeners []fleet.Listener
}

// Member is a server that is a node, or is becoming one.
type Member struct {
	Role      fleet.Role
	Addresses []netip.Prefix
}

// Plan lists the open ports of each role. All other ports are closed. The zero plan is a firewall that is off.
type Plan struct {
	ControlPlanes, Workers []Service
	Notes                  []string     // sentences about what is more open than people may expect
	Private                netip.Prefix // the cluster's private network; invalid if it has none
	// Pods are the pod networks, if pods' packets travel between nodes without a tunnel.
	Pods     []netip.Prefix
	Tunneled bool // see Facts

	firstLocalPort uint16 // the lowest source port of the nodes' own connections
}

// Service is a group of ports that are open to the same sources.
type Service struct {
	Name     string // a DNS label: "etcd"
	Title    string // "Talos' API"
	Protocol fleet.Protocol
	Ports    []fleet.PortRange
	Who      string // the sources in words: "the manager and control planes"
	Own      bool   // people have added it

	// The sources are kept apart, because a provider's firewall sees only some of them.
	Nodes []netip.Prefix
	Pods  []netip.Prefix // only on their own node, or inside a tunnel
	Other []netip.Prefix // the manager and people's networks
	// Internal is set if nodes can reach the service through the private network or KubeSpan, and need no public path.
	Internal bool
}

// Sources returns all networks that may reach the service.
func (s Service) Sources() []netip.Prefix { return Merge(slices.Concat(s.Nodes, s.Pods, s.Other)) }

// HasPort reports whether the port belongs to the service.
func (s Service) HasPort(protocol fleet.Protocol, port uint16) bool {
	return s.Protocol == protocol && slices.ContainsFunc(s.Ports, func(r fleet.PortRange) bool { return r.Contains(port) })
}

// PortsText returns the protocol and the ports: "tcp 80,443".
func (s Service) PortsText() string {
	texts := lists.Map(s.Ports, fleet.PortRange.String)
	return string(s.Protocol) + " " + strings.Join(texts, ",")
}

// IsOn reports whether the plan closes anything.
func (p Plan) IsOn() bool { return len(p.ControlPlanes) > 0 }

// Services returns the services on the nodes of a role.
func (p Plan) Services(role fleet.Role) []Service {
	if role == fleet.ControlPlane {
		return p.ControlPlanes
	}
	return p.Workers
}

// Allows reports whether a new connection reaches a port of a node from outside KubeSpan's tunnel.
func (p Plan) Allows(role fleet.Role, protocol fleet.Protocol, port uint16, from netip.Addr) bool {
	return !p.IsOn() || slices.ContainsFunc(p.Services(role), func(s Service) bool {
		return s.HasPort(protocol, port) && (Contains(s.Other, from) || Contains(s.Pods, from) || Contains(s.Nodes, from))
	})
}

// Ingress compiles the plan for Talos.
func (p Plan) Ingress() fleet.ClusterIngress {
	return fleet.ClusterIngress{ControlPlanes: compileIngress(p.ControlPlanes), Workers: compileIngress(p.Workers), Tunneled: p.Tunneled}
}

// compileIngress returns one rule for each protocol and set of sources, because older Talos loads only a few documents.
func compileIngress(services []Service) fleet.Ingress {
	var rules []fleet.IngressRule
	for _, s := range services {
		from := s.Sources()
		switch i := slices.IndexFunc(rules, func(r fleet.IngressRule) bool { return r.Protocol == s.Protocol && slices.Equal(r.From, from) }); {
		case len(from) == 0:
		case i < 0:
			rules = append(rules, fleet.IngressRule{Name: s.Name + "-" + string(s.Protocol), Protocol: s.Protocol, Ports: MergePorts(s.Ports), From: from})
		default:
			rules[i].Ports = MergePorts(slices.Concat(rules[i].Ports, s.Ports))
		}
	}
	return fleet.NewIngress(rules)
}

package firewall

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const dnsPort = 53

// AddConfig adds what the machine config of a node needs.
func (f *Facts) AddConfig(role fleet.Role, n fleet.NodeNetwork) {
	f.Pods = Merge(slices.Concat(f.Pods, n.Pods))
	f.ControlPlanesRunPods = f.ControlPlanesRunPods || n.Untainted
	f.KubeSpan = f.KubeSpan || n.KubeSpan
	f.HostDNS = f.HostDNS || n.HostDNS
	f.FirstLocalPort = uint16(minKnown(int(f.FirstLocalPort), int(n.FirstLocalPort)))

	for _, l := range n.Listeners {
		if role == fleet.ControlPlane {
			f.ControlPlaneListeners = addListener(f.ControlPlaneListeners, l)
		}
		if role != fleet.ControlPlane || l.AllNodes {
			f.WorkerListeners = addListener(f.WorkerListeners, l)
		}
	}
}

// addListener keeps the list sorted, so that the rules do not depend on the order of the nodes.
func addListener(all []fleet.Listener, l fleet.Listener) []fleet.Listener {
	i, found := slices.BinarySearchFunc(all, l, func(a, b fleet.Listener) int {
		return cmp.Or(cmp.Compare(a.Feature, b.Feature), cmp.Compare(a.Port, b.Port))
	})
	if !found {
		return slices.Insert(all, i, l)
	}
	all[i].From = Merge(slices.Concat(all[i].From, l.From))
	return all
}

// featureServices returns one service for each feature in a sorted list.
func (p *planner) featureServices(listeners []fleet.Listener) (all []Service) {
	for _, l := range listeners {
		if last := len(all) - 1; last >= 0 && all[last].Title == l.Feature {
			all[last].Ports = MergePorts(append(all[last].Ports, fleet.Port(l.Port)))
			continue
		}
		name := strings.ToLower(strings.ReplaceAll(l.Feature, " ", "-"))
		s := Service{Name: name, Title: l.Feature, Protocol: l.Protocol, Ports: ports(l.Port)}
		if len(l.From) == 0 {
			s = p.openToCluster(s)
		} else {
			s.Other, s.Who = l.From, FormatNetworks(l.From)
		}
		all = append(all, s)
	}
	return all
}

// openToCluster opens a service to all pods. Outside KubeSpan, a pod reaches other nodes with the address of its own.
func (p *planner) openToCluster(s Service) Service {
	s.Who, s.Pods, s.Internal = "pods", p.pods, p.private
	if !p.Tunneled {
		s.Who, s.Nodes = "nodes, pods", p.peers
	}
	return s
}

// addHostDNS lets CoreDNS reach its upstream from a CNI's own address pool. Talos admits only the pod subnets of the
// machine config there. Source: nftables_chain_config.go.
func (p *planner) addHostDNS() {
	if !p.facts.HostDNS || slices.Equal(p.pods, Merge(p.facts.Pods)) {
		return
	}
	udp := Service{Name: "dns", Title: "host DNS", Protocol: fleet.UDP, Ports: ports(dnsPort), Who: "pods", Pods: p.pods}
	tcp := p.openToCluster(udp) // shares the kubelet's document, because older Talos loads only a few
	tcp.Protocol, tcp.Internal = fleet.TCP, true
	p.addToAll(tcp)
	p.addToAll(udp)
}

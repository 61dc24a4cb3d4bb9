package firewall

import (
	"cmp"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// cniPorts are the ports that a CNI needs between nodes. Sources: the lists of firewall rules in the manuals of Cilium and Calico.
type cniPorts struct {
	title             string
	tunnel            uint16 // by default
	wireGuard         []fleet.PortRange
	control, fromPods []fleet.PortRange // TCP
}

var knownCNIs = map[string]cniPorts{
	fleet.Flannel: {title: "Flannel", tunnel: 4789, wireGuard: ports(51820, 51821)},
	fleet.Cilium: { // health and mutual authentication; Hubble and metrics
		title: "Cilium", tunnel: 8472, wireGuard: ports(51871), control: ports(4240, 4250), fromPods: ports(4244, 9962, 9963, 9964),
	},
	fleet.Calico: {title: "Calico", tunnel: 4789, wireGuard: ports(51820, 51821), control: ports(179, 5473)}, // BGP and Typha
}

// cnis returns the CNIs that run, or are about to.
func (p *planner) cnis() []fleet.CNI {
	all := slices.Clone(p.facts.Network.CNIs)
	add := func(name string, tunnel uint16) {
		if name != "" && !slices.ContainsFunc(all, func(c fleet.CNI) bool { return c.Name == name }) {
			all = append(all, fleet.CNI{Name: name, TunnelPort: cmp.Or(tunnel, knownCNIs[name].tunnel)})
		}
	}
	if p.facts.Flannel != 0 {
		add(fleet.Flannel, p.facts.Flannel)
	}
	add(p.settings.CNI, 0)

	if len(all) == 0 {
		p.note("No known CNI was found, so the ports of Flannel, Cilium and Calico are open between nodes. Other CNIs need custom rules.")
		for _, name := range CNIs {
			add(name, 0)
		}
	}
	return all
}

func (p *planner) addCNIs() {
	for _, cni := range p.cnis() {
		known := knownCNIs[cni.Name]
		add := func(s Service) {
			if s.Title, s.Internal = known.title, p.private; len(s.Ports) > 0 && !p.hasService(s) {
				p.addToAll(s)
			}
		}
		if cni.ReplacesProxy {
			p.note("%s serves NodePorts before the Talos rules apply. Only a provider firewall closes them.", known.title)
		}
		if p.facts.KubeSpan && cni.WireGuard && slices.ContainsFunc(known.wireGuard, func(r fleet.PortRange) bool { return r.Contains(KubeSpanPort) }) {
			p.note("%s's WireGuard and KubeSpan both use UDP port %d, so one of them fails. Change the port of %[1]s, or disable its WireGuard.", known.title, KubeSpanPort)
		}
		if p.Tunneled {
			add(Service{Name: cni.Name + "-pods", Protocol: fleet.TCP, Ports: known.fromPods, Who: "pods", Pods: p.pods})
			continue
		}

		var tunnels []fleet.PortRange
		if cni.TunnelPort != 0 {
			tunnels = ports(cni.TunnelPort)
		} else {
			p.Pods = p.pods
		}
		if cni.WireGuard {
			tunnels = append(tunnels, known.wireGuard...)
		}
		add(Service{Name: cni.Name, Protocol: fleet.UDP, Ports: tunnels, Who: "nodes", Nodes: p.peers})
		add(Service{Name: cni.Name, Protocol: fleet.TCP, Ports: known.control, Who: "nodes", Nodes: p.peers})
		add(Service{Name: cni.Name + "-pods", Protocol: fleet.TCP, Ports: known.fromPods, Who: "nodes, pods", Nodes: p.peers, Pods: p.pods})
	}
}

// hasService reports whether the plan has the service. A CNI that sends packets in two ways is listed twice.
func (p *planner) hasService(s Service) bool {
	return slices.ContainsFunc(p.Workers, func(other Service) bool { return other.Name == s.Name && other.PortsText() == s.PortsText() })
}

// checkCNIs refuses a CNI that Talos' rules would break.
func checkCNIs(f Facts) error {
	for _, cni := range f.Network.CNIs {
		if cni.Unsupported != "" && !f.Tunneled {
			return fleet.Errorf(fleet.Refused, "%s in cluster %s uses %s, but the Talos firewall allows only TCP and UDP: pods on different nodes would lose connectivity", knownCNIs[cni.Name].title, f.Cluster, cni.Unsupported).
				WithHint("switch it to VXLAN or WireGuard first")
		}
	}
	return nil
}

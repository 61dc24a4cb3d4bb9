package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The ports of Talos and Kubernetes. Source: constants.go of Talos.
const (
	SSHPort        = 22
	EtcdClientPort = 2379
	EtcdPeerPort   = 2380
	KubernetesPort = 6443
	KubeletPort    = 10250
	TalosPort      = 50000
	TrustdPort     = 50001
	KubeSpanPort   = 51820
)

// TalosAPITitle is the title of the service through which the manager reaches a node.
const TalosAPITitle = "Talos' API"

// NewPlan returns the plan for normalized settings. It refuses settings under which the cluster would break, or that would not hold.
func NewPlan(s fleet.FirewallSettings, f Facts) (Plan, error) {
	if !s.On {
		return Plan{}, nil
	}
	own, err := parseOwnPorts(s.Ports)
	if err != nil {
		return Plan{}, err
	}
	if err := checkCNIs(f); err != nil {
		return Plan{}, err
	}
	if err := CheckBalancer(s, f); err != nil {
		return Plan{}, err
	}

	p := planner{Plan: Plan{Private: f.Private, Tunneled: f.Tunneled}, settings: s, facts: f}
	p.firstLocalPort = uint16(minKnown(int(f.FirstLocalPort), defaultFirstLocalPort))
	p.collectSources()
	p.addAPIs()
	p.addNodeServices()
	p.addNodePorts()
	p.addCNIs()
	p.addHostDNS()
	p.ControlPlanes = append(p.ControlPlanes, p.featureServices(f.ControlPlaneListeners)...)
	p.Workers = append(p.Workers, p.featureServices(f.WorkerListeners)...)
	for _, port := range own {
		p.addOwnPort(port)
	}
	return p.Plan, nil
}

type planner struct {
	Plan
	settings fleet.FirewallSettings
	facts    Facts

	controlPlanes, nodes []netip.Prefix
	peers                []netip.Prefix // nodes, or only their private network if they use nothing else among each other
	pods                 []netip.Prefix
	private              bool
}

func (p *planner) collectSources() {
	f := p.facts
	for _, m := range f.Members {
		p.nodes = append(p.nodes, m.Addresses...)
		if m.Role == fleet.ControlPlane {
			p.controlPlanes = append(p.controlPlanes, m.Addresses...)
		}
	}
	if f.Private.IsValid() {
		p.nodes = append(p.nodes, f.Private)
	}
	p.controlPlanes, p.nodes, p.pods = Merge(p.controlPlanes), Merge(p.nodes), Merge(slices.Concat(f.Pods, f.Network.Pods))

	p.peers = p.nodes
	if p.private = f.Network.Private && f.Private.IsValid(); p.private {
		p.peers = []netip.Prefix{f.Private}
	}
}

func (p *planner) addToAll(s Service) {
	p.ControlPlanes, p.Workers = append(p.ControlPlanes, s), append(p.Workers, s)
}

func (p *planner) addToControlPlanes(s Service) { p.ControlPlanes = append(p.ControlPlanes, s) }

func (p *planner) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func ports(numbers ...uint16) (all []fleet.PortRange) {
	for _, n := range numbers {
		all = append(all, fleet.Port(n))
	}
	return MergePorts(all)
}

func (p *planner) addAPIs() {
	s, manager := p.settings, p.facts.Manager
	kubernetes := Service{Name: "kubernetes", Title: "Kubernetes API", Protocol: fleet.TCP, Ports: ports(cmp.Or(p.facts.APIPort, KubernetesPort)), Who: WordEverywhere, Other: Everywhere()}
	if len(s.Kubernetes) > 0 && manager.Unknown == "" { // KubePrism tries every address of a control plane, also before KubeSpan is up
		kubernetes.Nodes, kubernetes.Pods, kubernetes.Other = p.nodes, p.pods, Merge(append(parseNetworks(s.Kubernetes), manager.Networks...))
		kubernetes.Who = describe(s.Kubernetes, "the manager", "nodes", "pods")
	}
	p.addToControlPlanes(kubernetes)

	talos := Service{ // control planes pass calls on
		Name: "talos", Title: TalosAPITitle, Protocol: fleet.TCP, Ports: ports(TalosPort), Who: describe(s.Talos, "the manager", "control planes"),
		Nodes: p.controlPlanes, Other: Merge(append(parseNetworks(s.Talos), manager.Networks...)), Internal: p.private || p.Tunneled,
	}
	if IsEverywhere(talos.Other) {
		talos.Who, talos.Nodes = WordEverywhere, nil
	}
	p.addToAll(talos)

	switch {
	case manager.Unknown == "":
	case len(s.Kubernetes) > 0:
		p.note("The Talos and Kubernetes APIs stay open to all, protected by certificates. The manager could lock itself out, because %s.", manager.Unknown)
	case !slices.Contains(s.Talos, WordEverywhere):
		p.note("The Talos API (port %d) stays open to all, protected by certificates. The manager could lock itself out, because %s.", TalosPort, manager.Unknown)
	}
}

// describe lists sources in words.
func describe(networks []string, always ...string) string {
	if slices.Contains(networks, WordEverywhere) {
		return WordEverywhere
	}
	return strings.Join(slices.DeleteFunc(append(always, networks...), func(word string) bool { return word == WordNobody }), ", ")
}

// addNodeServices adds what nodes need of each other. Talos lets everything in that comes through KubeSpan.
func (p *planner) addNodeServices() {
	trustd := Service{Name: "trustd", Title: "trustd", Protocol: fleet.TCP, Ports: ports(TrustdPort), Who: "nodes", Nodes: p.peers, Internal: p.private}
	if p.Tunneled { // a new worker needs trustd before its tunnel is up; this way it changes no rule
		trustd.Who, trustd.Nodes, trustd.Other = WordEverywhere, nil, Everywhere()
		p.note("trustd (port %d) is open to all, protected by the cluster's token. Inside KubeSpan, every node reaches every port of the others.", TrustdPort)
	} else {
		p.addToControlPlanes(Service{Name: "etcd", Title: "etcd", Protocol: fleet.TCP, Ports: ports(EtcdClientPort, EtcdPeerPort), Who: "control planes", Nodes: p.controlPlanes, Internal: p.private})
	}
	p.addToControlPlanes(trustd)
	p.addToAll(p.openToCluster(Service{Name: "kubelet", Title: "kubelet", Protocol: fleet.TCP, Ports: ports(KubeletPort)}))
	if p.facts.KubeSpan { // WireGuard does not answer strangers
		p.addToAll(Service{Name: "kubespan", Title: "KubeSpan", Protocol: fleet.UDP, Ports: ports(KubeSpanPort), Who: WordEverywhere, Other: Everywhere()})
	}
}

// addNodePorts lets the load balancers of Services in. Hetzner's forward only TCP.
func (p *planner) addNodePorts() {
	if network := p.facts.CloudNetwork; network.IsValid() {
		p.addToAll(Service{
			Name: "nodeports", Title: "NodePorts", Who: "the Cloud network", Nodes: []netip.Prefix{network}, Internal: true,
			Protocol: fleet.TCP, Ports: []fleet.PortRange{{First: firstNodePort, Last: lastNodePort}},
		})
	}
}

func (p *planner) addOwnPort(port ownPort) {
	s := Service{Name: "own-" + port.name, Title: port.name, Ports: port.ports, Own: true, Who: WordEverywhere, Other: Everywhere()}
	if len(port.from) > 0 {
		s.Who, s.Other = describe(port.from), Merge(parseNetworks(port.from))
	}
	if slices.Contains(port.from, WordCluster) {
		s.Who, s.Pods, s.Internal = strings.Replace(s.Who, WordCluster, "nodes, pods", 1), p.pods, p.private
		if !p.Tunneled {
			s.Nodes = p.peers
		}
	}

	hasWorkers := slices.ContainsFunc(p.facts.Members, func(m Member) bool { return m.Role != fleet.ControlPlane })
	for protocol := range strings.SplitSeq(port.protocol, "+") {
		s.Protocol = fleet.Protocol(protocol)
		if port.on != "controlplanes" {
			p.Workers = append(p.Workers, s)
		}
		if port.on != "" || !hasWorkers || p.facts.ControlPlanesRunPods {
			p.addToControlPlanes(s)
		}
	}
}

// CheckBalancer refuses to limit the Kubernetes API behind a load balancer, which hides the address of every client.
func CheckBalancer(s fleet.FirewallSettings, f Facts) error {
	if len(s.Kubernetes) == 0 || !f.Network.Balancer && f.Balancer == "" {
		return nil
	}
	reason := "its endpoint is not the address of a node, and a load balancer"
	if f.Balancer != "" {
		reason = "load balancer " + f.Balancer
	}
	return fleet.Errorf(fleet.Refused, "the Kubernetes API of %s cannot be restricted by CIDR: %s hides client addresses", f.Cluster, reason).
		WithHint("leave it open, protected by certificates: %s", fleet.Command("cluster firewall", f.Cluster, "on", "--kubernetes-cidr", WordEverywhere))
}

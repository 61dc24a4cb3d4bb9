package firewall

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	robotMaxRules = 10
	robotRoom     = robotMaxRules - 1 // one is kept for SSH

	robotMaxSources  = 3   // of one port; each takes a rule
	robotMaxNetworks = 2   // that may reach every port
	nearbyPorts      = 300 // so far apart, two ports of the cluster share a rule to make room for own ports

	firstNodePort         = 30000
	lastNodePort          = 32767
	defaultFirstLocalPort = 32768 // of Linux
)

// Robot's firewall is stateless, so answers need rules. Pods connect from any port above 1023. UDP has no flag for answers, so only
// the ports that Linux picks for a node's own questions are open.
func tcpAnswers(from ...netip.Prefix) ProviderRule {
	return ProviderRule{Name: "tcp-answers", Protocol: fleet.TCP, Ports: fleet.PortRange{First: 1024, Last: math.MaxUint16}, From: from, Ack: true}
}

func udpAnswers(first uint16, from ...netip.Prefix) ProviderRule {
	return ProviderRule{Name: "udp-answers", Protocol: fleet.UDP, Ports: fleet.PortRange{First: first, Last: math.MaxUint16}, From: from}
}

// opening is a range of ports with its sources. It takes one of Robot's rules for each IPv4 source.
type opening struct {
	ProviderRule
	own        bool
	widerPorts bool // it includes ports that Talos closes
	widerFrom  bool // it includes sources that Talos keeps out
}

type robotCompiler struct {
	head           []ProviderRule // ICMP, answers and whole networks
	openings       []opening
	firstLocalPort uint16
}

// forRobot never names a node's address: ten rules cannot hold them, and this way a join changes nothing at Robot.
func (p Plan) forRobot(s Situation) (ProviderRules, error) {
	networks := slices.Clone(p.Pods)
	if p.Private.IsValid() { // the firewall filters the vSwitch too
		networks = append(networks, p.Private)
	}
	c := robotCompiler{firstLocalPort: p.firstLocalPort, head: []ProviderRule{
		{Name: "icmp", Protocol: ICMP, From: []netip.Prefix{allIPv4()}}, tcpAnswers(allIPv4()), udpAnswers(p.firstLocalPort, allIPv4()),
	}}
	for _, n := range widenNetworks(onlyIPv4(Merge(networks)), robotMaxNetworks) {
		c.head = append(c.head, ProviderRule{Name: "cluster-network", From: []netip.Prefix{n}})
	}
	for _, service := range p.Services(s.Role) {
		c.add(service, s.Phase, p.isPrivate)
	}

	if c.makeRoom(s.Phase); c.count(true) > robotRoom {
		return ProviderRules{}, tooManyPortsError(s.Role, "the Robot firewall: of its %d rules, the cluster uses %d and SSH one, but they need %d",
			robotMaxRules, c.count(false), c.count(true)-c.count(false))
	}
	slices.SortStableFunc(c.openings, func(a, b opening) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Ports.First, b.Ports.First))
	})

	result := ProviderRules{Rules: c.ipv4Rules(), OpenIPv6: true}
	if len(onlyIPv4(networks)) == len(networks) {
		result.closeIPv6(c.openings, c.firstLocalPort)
	}
	result.addSSH(p.sshSources(s.Phase), s.IPv6Only)
	result.Notes = c.notes(result.OpenIPv6)
	return result, nil
}

func (c *robotCompiler) add(s Service, phase Phase, isPrivate func(netip.Prefix) bool) {
	o := opening{ProviderRule: ProviderRule{Name: s.Name, Protocol: s.Protocol, From: slices.DeleteFunc(slices.Clone(s.Other), isPrivate)}, own: s.Own}
	// In maintenance mode Talos checks no certificate. Control planes can wait with the calls that they pass on.
	isUnprotected := phase != Running && isTalosAPI(s)
	if !isUnprotected && (len(s.Nodes) > 0 && !s.Internal || len(onlyIPv4(o.From)) > robotMaxSources) {
		o.openToAll()
	}
	for _, o.Ports = range s.Ports {
		if len(o.From) > 0 && (o.Protocol != fleet.UDP || !coversPorts(udpAnswers(c.firstLocalPort).Ports, o.Ports)) {
			c.openings = append(c.openings, o)
		}
	}
}

func (o *opening) openToAll() {
	o.widerFrom, o.From = o.widerFrom || !IsEverywhere(o.From), Everywhere()
}

// count returns the number of IPv4 rules.
func (c *robotCompiler) count(withOwn bool) int {
	n := len(c.head)
	for _, o := range c.openings {
		if withOwn || !o.own {
			n += len(onlyIPv4(o.From))
		}
	}
	return n
}

// makeRoom opens more than the plan does until the rules fit, the least harmful way first. Custom rules never widen the cluster's
// ranges over the NodePorts, which a CNI may serve before Talos filters them, except while that keeps strangers from a server
// in maintenance mode.
func (c *robotCompiler) makeRoom(phase Phase) {
	for {
		switch isFull := c.count(true) > robotRoom; {
		case c.joinClosest(1):
		case !isFull:
			return
		case c.joinClosest(nearbyPorts):
		case c.dropSources(false):
		case phase != Running && c.joinClosest(math.MaxUint16):
		case c.dropSources(true):
		case c.count(false) > robotRoom && c.joinClosest(math.MaxUint16):
		case c.joinClosestUpTo(firstNodePort, math.MaxUint16):
		default:
			return
		}
	}
}

// joinClosest makes one range of the closest two with the same sources, and reports whether any were at most limit apart. An own port
// is joined only where that opens nothing else.
func (c *robotCompiler) joinClosest(limit int) bool { return c.joinClosestUpTo(math.MaxUint16, limit) }

// joinClosestUpTo is joinClosest for the ranges that start at port or below.
func (c *robotCompiler) joinClosestUpTo(port uint16, limit int) bool {
	first, second, least := -1, -1, limit+1
	for i, a := range c.openings {
		for j, b := range c.openings {
			gap := int(b.Ports.First) - int(a.Ports.Last)
			isCandidate := i != j && a.Protocol == b.Protocol && a.Ports.First <= b.Ports.First && slices.Equal(a.From, b.From)
			if isCandidate && b.Ports.First <= port && gap < least && (gap <= 1 || !a.own && !b.own) {
				first, second, least = i, j, gap
			}
		}
	}
	if first < 0 {
		return false
	}

	a, b := &c.openings[first], c.openings[second]
	a.Ports.Last = max(a.Ports.Last, b.Ports.Last)
	a.own, a.widerFrom, a.widerPorts = a.own && b.own, a.widerFrom || b.widerFrom, a.widerPorts || b.widerPorts || least > 1
	c.openings = slices.Delete(c.openings, second, second+1)
	return true
}

// dropSources opens a port with several sources to all, and reports whether there was one. With orTalos, it also takes Talos' API, and
// a single source that keeps Talos' API from sharing a rule with trustd.
func (c *robotCompiler) dropSources(orTalos bool) bool {
	for i, o := range slices.Backward(c.openings) {
		isTalos := !o.own && o.Protocol == fleet.TCP && o.Ports.Contains(TalosPort)
		hasNeighbour := slices.ContainsFunc(c.openings, func(n opening) bool { return n.Ports.Contains(TrustdPort) && IsEverywhere(n.From) })
		if sources := len(onlyIPv4(o.From)); !isTalos && sources > 1 || isTalos && orTalos && !IsEverywhere(o.From) && (sources > 1 || hasNeighbour) {
			c.openings[i].openToAll()
			return true
		}
	}
	return false
}

func (c *robotCompiler) ipv4Rules() []ProviderRule {
	rules := slices.Clone(c.head)
	for _, o := range c.openings {
		for _, n := range onlyIPv4(o.From) {
			rules = append(rules, ProviderRule{Name: o.Name, Protocol: o.Protocol, Ports: o.Ports, From: []netip.Prefix{n}})
		}
	}
	return rules
}

// closeIPv6 adds the rules for IPv6 if they fit. They cannot name a source, and ICMPv6 always passes.
func (r *ProviderRules) closeIPv6(openings []opening, firstLocalPort uint16) {
	added := []ProviderRule{tcpAnswers(allIPv6()), udpAnswers(firstLocalPort, allIPv6())}
	for _, o := range openings {
		if len(onlyIPv4(o.From)) < len(o.From) {
			added = append(added, ProviderRule{Name: o.Name, Protocol: o.Protocol, Ports: o.Ports, From: []netip.Prefix{allIPv6()}})
		}
	}
	if len(r.Rules)+len(added) == robotRoom+1 { // a rule for answers can serve both families, because its flag implies the protocol
		r.Rules[1], added = tcpAnswers(Everywhere()...), added[1:]
	}
	if len(r.Rules)+len(added) <= robotRoom {
		r.Rules, r.OpenIPv6 = append(r.Rules, added...), false
	}
}

// addSSH opens SSH to the sources, or to all if the free rules cannot name them.
func (r *ProviderRules) addSSH(sources []netip.Prefix, ipv6Only bool) {
	from := onlyIPv4(sources)
	switch {
	case len(sources) == 0, ipv6Only && r.OpenIPv6:
		return
	case ipv6Only:
		from = []netip.Prefix{allIPv6()}
	case len(from) == 0 || len(r.Rules)+len(from) > robotMaxRules:
		from = []netip.Prefix{allIPv4()}
	}
	for _, n := range from {
		r.Rules = append(r.Rules, sshRule(n))
	}
}

func (c *robotCompiler) notes(openIPv6 bool) (notes []string) {
	note := func(format string, applies func(opening) bool) {
		var rules []ProviderRule
		for _, o := range c.openings {
			if applies(o) {
				rules = append(rules, o.ProviderRule)
			}
		}
		if len(rules) > 0 {
			notes = append(notes, fmt.Sprintf(format, listPorts(rules)))
		}
	}

	note("Robot's ten rules cannot list all sources. It opens %s to any source; only Talos restricts access.", func(o opening) bool { return o.widerFrom })
	note("To fit into ten rules, Robot opens all of %s. Talos closes the ports in between.", func(o opening) bool { return o.widerPorts })
	if slices.ContainsFunc(c.openings, func(o opening) bool { return !o.own && o.Protocol == fleet.UDP && o.widerFrom }) {
		notes = append(notes, "A packet with a spoofed node address can enter the pod tunnel. KubeSpan or a vSwitch prevents that.")
	}
	if openIPv6 {
		notes = append(notes, "Robot's ten rules have no room for IPv6, so only Talos filters it.")
	} else {
		note("Robot cannot filter IPv6 sources. It opens %s to all of IPv6; only Talos restricts access.", func(o opening) bool {
			return !IsEverywhere(o.From) && len(onlyIPv4(o.From)) < len(o.From)
		})
	}
	return append(notes, fmt.Sprintf("Robot allows UDP replies only on ports %d and above. "+
		"Node DNS and NTP work; pods that use QUIC or query external DNS servers directly may fail.", c.firstLocalPort))
}

func onlyIPv4(networks []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(networks), func(p netip.Prefix) bool { return !p.Addr().Is4() })
}

// widenNetworks returns at most limit networks that hold the merged ones. It joins the closest first.
func widenNetworks(networks []netip.Prefix, limit int) []netip.Prefix {
	for len(networks) > limit {
		var smallest netip.Prefix
		for i, n := range networks[1:] {
			for !covers(n, networks[i]) {
				n = netip.PrefixFrom(n.Addr(), n.Bits()-1).Masked()
			}
			if n.Bits() > smallest.Bits() {
				smallest = n
			}
		}
		networks = Merge(append(networks, smallest))
	}
	return networks
}

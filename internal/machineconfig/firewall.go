package machineconfig

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The manager does not know the source address of its connections to a node. It only knows that the address is public if the
// node's address is.

// privateRanges are the networks that the Internet does not route (RFC 1918, 3927, 4193, 4291, 6598).
var privateRanges = sync.OnceValue(func() (all []netip.Prefix) {
	for _, text := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "169.254.0.0/16", "100.64.0.0/10", "fc00::/7", "fe80::/10"} {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
})

func isPrivate(a netip.Addr) bool { return inAnySubnet(a, privateRanges()) }

// checkFirewall reports ports that the ingress rules close to the manager or to other nodes.
func (n *Node) checkFirewall(c config.Provider) (outcome checkOutcome) {
	rules := c.NetworkRules()
	if rules.DefaultAction() == nethelpers.DefaultActionAccept && len(rules.Rules()) == 0 {
		return outcome
	}
	hasKubeSpan := c.NetworkKubeSpanConfig() != nil && c.NetworkKubeSpanConfig().Enabled() // KubeSpan peers bypass all rules

	sources := sampleAllowedSources(rules, constants.ApidPort)
	switch p, closed := n.checkManagerAccess(sources, constants.ApidPort, "the Talos API"); {
	case len(sources) == 0 && !hasKubeSpan:
		outcome.refusals = append(outcome.refusals, p)
	case closed:
		outcome.warnings = append(outcome.warnings, p)
	}
	if n.Address == "" || !c.Machine().Type().IsControlPlane() { // a linted patch may be meant for workers
		return outcome
	}

	apiPort := uint16(constants.DefaultControlPlanePort)
	if api := c.K8sAPIServerConfig(); api != nil && api.APIPort() != 0 {
		apiPort = uint16(api.APIPort())
	}
	if p, closed := n.checkManagerAccess(sampleAllowedSources(rules, apiPort), apiPort, "the Kubernetes API"); closed {
		outcome.warnings = append(outcome.warnings, p)
	}
	outcome.warnings = append(outcome.warnings, n.checkPeerAccess(c, constants.TrustdPort, "trustd", "workers would get no Talos API certificate")...)
	if !hasKubeSpan { // trustd is needed before the tunnel is up
		outcome.warnings = append(outcome.warnings, n.checkPeerAccess(c, constants.EtcdClientPort, "etcd clients", "no other control plane could join")...)
		outcome.warnings = append(outcome.warnings, n.checkPeerAccess(c, constants.EtcdPeerPort, "etcd peers", "etcd would lose this member after a reboot")...)
	}
	return outcome
}

// checkManagerAccess returns a problem and true if none of the port's allowed sources can be the manager.
func (n *Node) checkManagerAccess(sources []netip.Addr, port uint16, service string) (p problem, closed bool) {
	p.hint = fleet.Messagef("add the manager's address to ingress of the NetworkRuleConfig for tcp port %d, as {subnet: 203.0.113.9/32}", port)
	prefix := fleet.Messagef("the ingress rules close port %d (%s) to ", port, service)
	if len(sources) == 0 {
		p.text = prefix + "all sources, including the manager"
		return p, true
	}

	addr, err := netip.ParseAddr(n.Address)
	if err == nil {
		sources = slices.DeleteFunc(sources, func(a netip.Addr) bool { return a.Is4() != addr.Is4() })
	}
	switch {
	case len(sources) == 0:
		p.text = prefix + "the address family that the manager uses to reach the node"
	case n.isReachedPrivately() || slices.ContainsFunc(sources, isPublic):
		return p, false
	default:
		p.text = prefix + "public addresses, and the manager reaches the node at its public address"
	}
	return p, true
}

func isPublic(a netip.Addr) bool { return !isPrivate(a) }

// isReachedPrivately reports whether the manager shares a private network with the node.
func (n *Node) isReachedPrivately() bool {
	addr, err := netip.ParseAddr(n.Address)
	return err == nil && (n.Address == n.PrivateIP || isPrivate(addr))
}

// checkPeerAccess reports a control plane port that no other node can reach. Such a port allows no source, or only private
// networks while the node has no private address.
func (n *Node) checkPeerAccess(c config.Provider, port uint16, service, consequence fleet.Message) []problem {
	sources, blocked := sampleAllowedSources(c.NetworkRules(), port), fleet.Message("everybody")
	if len(sources) > 0 {
		if slices.ContainsFunc(sources, isPublic) || !n.allAddressesKnown(c) || slices.ContainsFunc(n.knownAddresses(c), isPrivate) {
			return nil
		}
		blocked = "public addresses, and the node has no private one"
	}
	return []problem{{
		fleet.Messagef("the ingress rules close port %d (%s) to %s: %s", port, service, blocked, consequence),
		fleet.Messagef("add the addresses of the other nodes to ingress of the NetworkRuleConfig for tcp port %d", port),
	}}
}

// BlocksTalosAPI reports whether a config's ingress rules close the Talos API to an address. If that is invalid, only
// generated rules that name addresses count: nobody has written them for this manager.
func BlocksTalosAPI(text []byte, from netip.Addr) bool {
	c, err := loadConfig(text)
	if err != nil {
		return false
	}
	if !from.IsValid() {
		sources := networkOf(c).TalosFrom
		return len(sources) > 0 && sources[0].Bits() > 0
	}
	return !slices.Contains(sampleAllowedSources(c.NetworkRules(), constants.ApidPort, from), from)
}

// sampleAllowedSources returns samples of the sources that may reach a TCP port: the first address of each allowed range and of
// its public parts, and the allowed ones of extra.
// With the default action "block", any rule for the port admits a source; with "accept", all rules must.
// Source: Talos' nftables_chain_config.go.
func sampleAllowedSources(firewall talos.NetworkRuleConfig, port uint16, extra ...netip.Addr) []netip.Addr {
	rules := slices.DeleteFunc(slices.Clone(firewall.Rules()), func(r talos.NetworkRule) bool {
		return r.Protocol() != nethelpers.ProtocolTCP || !slices.ContainsFunc(r.PortRanges(), func(p [2]uint16) bool { return p[0] <= port && port <= p[1] })
	})

	samples := append([]netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}, extra...)
	for _, p := range privateRanges() {
		samples = append(samples, addressAfter(p))
	}
	subnets, excepted := make([][]netip.Prefix, len(rules)), make([][]netip.Prefix, len(rules))
	for i, r := range rules {
		subnets[i], excepted[i] = r.Subnets(), r.ExceptSubnets()
		for _, p := range subnets[i] {
			samples = append(samples, p.Masked().Addr())
		}
		for _, p := range excepted[i] {
			samples = append(samples, addressAfter(p))
		}
	}

	blocks := firewall.DefaultAction() == nethelpers.DefaultActionBlock
	return slices.DeleteFunc(samples, func(a netip.Addr) bool {
		for i := range rules {
			if listed := !inAnySubnet(a, excepted[i]) && inAnySubnet(a, subnets[i]); listed == blocks {
				return !listed
			}
		}
		return blocks || !a.IsValid()
	})
}

// addressAfter returns the first address after a network. It is invalid at the end of the address space.
func addressAfter(p netip.Prefix) netip.Addr {
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(bytes)*8; bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return last.Next()
}

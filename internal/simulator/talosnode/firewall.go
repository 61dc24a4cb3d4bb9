package talosnode

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// firewall models how Talos' ingress chain treats new connections. Source: controllers/network/nftables_chain_config.go.
type firewall struct {
	defaultBlock bool
	rules        []configs.NetworkRule
}

func newFirewall(cfg config.Provider) firewall {
	return firewall{cfg.NetworkRules().DefaultAction() == nethelpers.DefaultActionBlock, cfg.NetworkRules().Rules()}
}

// allows reports whether a new connection is accepted. With the default action "block", any rule for the port can allow it. With
// "accept", each rule for the port drops all sources but its own.
func (f firewall) allows(protocol world.Protocol, from netip.Addr, port uint16) bool {
	hasSource := func(p netip.Prefix) bool { return p.Contains(from) }
	hasPort := func(r [2]uint16) bool { return r[0] <= port && port <= r[1] }
	for _, r := range f.rules {
		if r.Protocol().String() != string(protocol) || !slices.ContainsFunc(r.PortRanges(), hasPort) {
			continue
		}
		listed := slices.ContainsFunc(r.Subnets(), hasSource) && !slices.ContainsFunc(r.ExceptSubnets(), hasSource)
		if listed == f.defaultBlock {
			return listed
		}
	}
	return !f.defaultBlock
}

// loadsIn reports whether a Talos version can load the rules. Before 1.13.9 the kernel's answers overflow Talos' netlink
// buffer: it holds 17 sets of addresses, one for each document and family, and KubeSpan's chains take four of them.
// The figures come from running Talos' rule compiler against a kernel.
func (f firewall) loadsIn(version string, kubeSpan bool) bool {
	var minor, patch int
	if _, err := fmt.Sscanf(version, "v1.%d.%d", &minor, &patch); err != nil || minor > 13 || minor == 13 && patch >= 9 {
		return true
	}
	room := 17
	if kubeSpan {
		room -= 4
	}
	for _, r := range f.rules {
		for _, is4 := range []bool{true, false} {
			if slices.ContainsFunc(r.Subnets(), func(p netip.Prefix) bool { return p.Addr().Is4() == is4 }) {
				room--
			}
		}
	}
	return room >= 0
}

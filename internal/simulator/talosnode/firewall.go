package talosnode

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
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
func (f firewall) allows(protocol nethelpers.Protocol, from netip.Addr, port uint16) bool {
	hasSource := func(p netip.Prefix) bool { return p.Contains(from) }
	hasPort := func(r [2]uint16) bool { return r[0] <= port && port <= r[1] }
	for _, r := range f.rules {
		if r.Protocol() != protocol || !slices.ContainsFunc(r.PortRanges(), hasPort) {
			continue
		}
		listed := slices.ContainsFunc(r.Subnets(), hasSource) && !slices.ContainsFunc(r.ExceptSubnets(), hasSource)
		if listed == f.defaultBlock {
			return listed
		}
	}
	return !f.defaultBlock
}

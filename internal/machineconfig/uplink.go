package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos runs DHCP on every interface that a config does not mention, and on none once the config has a document for any link
// (network/operator_config.go of its controllers). The config must then provide the node's address and default route. All
// findings are warnings, because META and the platform can also provide both.

// staticRoute is a route of the main table.
type staticRoute struct {
	destination netip.Prefix // zero for the default route
	gateway     netip.Addr   // zero for an on-link route
}

// uplinkWarnings reports addresses and routes that would make the node unreachable for the manager over IPv4.
func (n *Node) uplinkWarnings(c config.Provider, in *Input) []problem {
	addr, err := netip.ParseAddr(n.Address)
	if err != nil || !addr.Is4() || !n.disablesUplinkDHCP(c, in.Variables["mac"]) {
		return nil
	}
	if !slices.Contains(staticAddresses(c), addr) {
		return []problem{{
			"the config disables Talos' default DHCP and lacks the address that the manager connects to: unless META has it, the node would be unreachable",
			"keep DHCP on the interface, with a DHCPv4Config (in machine.network.interfaces: dhcp: true), or set its address with the static-address recipe",
		}}
	}
	if n.isReachedPrivately() || len(c.NetworkBGPInstanceConfigs()) > 0 {
		return nil
	}

	const hint = "set the routes as the static-address recipe does: one to ${gateway}/32 without a gateway, and the default route with the gateway ${gateway}"
	routes := staticRoutes(c)
	i := slices.IndexFunc(routes, staticRoute.isDefault)
	if i < 0 {
		return []problem{{"the node has a static address and no default route for IPv4: its responses would not reach the manager", hint}}
	}
	gateway := routes[i].gateway
	if known, err := netip.ParseAddr(in.Variables["gateway"]); err == nil && known != gateway {
		return []problem{{fleet.Messagef("the default route points to %s, which is not the server's gateway", gateway), hint}}
	}
	if !slices.ContainsFunc(routes, func(r staticRoute) bool { return !r.gateway.IsValid() && r.destination.Contains(gateway) }) {
		return []problem{{"the gateway of the default route is outside the node's networks, so the kernel rejects the route", hint}}
	}
	return nil
}

func (r staticRoute) isDefault() bool { return r.gateway.Is4() && r.destination.Bits() <= 0 }

// Names of interfaces other than a server's first: in the legacy naming scheme, and on Cloud private networks.
var (
	secondaryNIC      = regexp.MustCompile(`^eth[1-9]`)
	secondaryCloudNIC = regexp.MustCompile(`^enp[7-9]s0$`)
)

func (n *Node) mayBeUplink(name string) bool {
	return name != "lo" && !secondaryNIC.MatchString(name) && (n.Provider != fleet.HetznerCloud || !secondaryCloudNIC.MatchString(name))
}

// disablesUplinkDHCP reports whether a config turns off DHCP on the interface with the server's address. It returns false when
// in doubt. mac is the MAC address of that interface, or "".
func (n *Node) disablesUplinkDHCP(c config.Provider, mac string) bool {
	devices := c.Machine().Network().Devices()
	if slices.ContainsFunc(devices, func(d talos.Device) bool { return d.DHCP() && d.DHCPOptions().IPv4() && n.mayBeUplink(d.Interface()) }) ||
		slices.ContainsFunc(c.NetworkDHCPv4Configs(), func(d talos.NetworkDHCPv4Config) bool { return n.mayBeUplink(d.Name()) }) {
		return false
	}
	if !c.RunDefaultDHCPOperators() {
		return true
	}

	return slices.ContainsFunc(devices, func(d talos.Device) bool {
		switch s := d.Selector(); {
		case d.Dummy() || d.WireguardConfig() != nil || d.Bridge() != nil && len(d.Bridge().Interfaces()) == 0:
			return false
		case slices.ContainsFunc(deviceRoutes(d.Addresses(), d.Routes()), staticRoute.isDefault):
			return true
		case s != nil:
			match := s.HardwareAddress() + s.PermanentAddress() + s.Bus() + s.PCIID() + s.KernelDriver()
			return strings.EqualFold(match, mac) && match != "" || match == "" && s.Physical() != nil && *s.Physical()
		}
		return n.Provider != fleet.Manual && n.mayBeUplink(d.Interface()) // Hetzner's servers have one interface
	})
}

// staticRoutes returns the routes in link documents and in the v1alpha1 document. The subnet of each address counts as an on-link route.
func staticRoutes(c config.Provider) (all []staticRoute) {
	for _, link := range c.NetworkCommonLinkConfigs() {
		for _, a := range link.Addresses() {
			all = append(all, staticRoute{destination: a.Address()})
		}
		for _, r := range link.Routes() {
			if r.Table().ValueOr(nethelpers.TableMain) == nethelpers.TableMain {
				all = append(all, staticRoute{r.Destination().ValueOrZero(), r.Gateway().ValueOrZero()})
			}
		}
	}
	for _, d := range c.Machine().Network().Devices() {
		all = append(all, deviceRoutes(d.Addresses(), d.Routes())...)
		for _, v := range d.Vlans() {
			all = append(all, deviceRoutes(v.Addresses(), v.Routes())...)
		}
	}
	return all
}

// deviceRoutes is like staticRoutes for one entry of machine.network.interfaces. The config is valid, so only empty strings fail to parse.
func deviceRoutes(addresses []string, routes []talos.Route) (all []staticRoute) {
	for _, text := range addresses {
		to, _ := net.ParseSubnetOrAddress(text)
		all = append(all, staticRoute{destination: to})
	}
	for _, r := range routes {
		to, _ := netip.ParsePrefix(r.Network())
		gateway, _ := netip.ParseAddr(r.Gateway())
		all = append(all, staticRoute{to, gateway})
	}
	return all
}

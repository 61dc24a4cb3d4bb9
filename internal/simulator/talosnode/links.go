package talosnode

import (
	"cmp"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	networkpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/network"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A machine has one public network card. Its links, addresses and routes come from the platform or META, from both forms of the
// machine config, and from DHCP, which is IPv4 only. Source: controllers/network/{link,address,route,operator}_config.go.

// nicName is the canonical name to which all names of the public card resolve.
const nicName = "the card"

// ipv6Gateway is the router of every machine.
var ipv6Gateway = netip.MustParseAddr("fe80::1")

// linkSpec is the merged configuration of one interface.
type linkSpec struct {
	name             string
	logical          bool   // created by Talos; otherwise only the NIC exists
	parent           string // of a VLAN
	vlan             uint16
	ports            []string // of a bond or a bridge
	down             bool
	mtu              uint32 // 0: the default
	dhcp             bool
	ignoreDHCPRoutes bool
	addresses        []netip.Prefix
	routes           []linkRoute
}

type linkRoute struct {
	to      netip.Prefix // invalid: the default route
	gateway netip.Addr   // invalid: on the link
	metric  uint32
}

// linkSet collects the links of one config.
type linkSet struct {
	machine *world.Machine
	cards   []*card
	links   []*linkSpec
}

// computeNetwork sets the addresses, routes and links that the node has under a config.
func (n *node) computeNetwork(cfg config.Provider, s *netState) {
	links := &linkSet{machine: n.machine, cards: n.cards()}
	if cfg != nil {
		links.readAliases(cfg)
		links.readDevices(cfg)
		links.readDocuments(cfg)
		s.routes = blackholeRoutes(cfg)
	}
	if n.bootInfo.Platform == "hcloud" {
		links.getOrAdd(nicName).dhcp = true
	} else {
		links.readMeta(n.metaValue(world.MetaNetworkConfig))
	}
	defaultDHCP := cfg == nil || cfg.RunDefaultDHCPOperators()
	if links.find(nicName) == nil && defaultDHCP {
		links.getOrAdd(nicName).dhcp = true
	}

	if up := links.uplink(); up != nil {
		links.addProviderAddresses(up, n.bootInfo.Platform == "hcloud")
		s.addresses, s.routes, s.nicMTU = up.addresses, append(s.routes, links.kernelRoutes(up, true)...), up.mtu
	}
	for _, c := range links.cards[1:] {
		links.addPrivateCard(c, defaultDHCP, s)
	}
	for _, l := range links.links {
		if l != links.uplink() && l.logical && !l.down && (l.parent == "" || links.exists(l.parent)) {
			s.addresses, s.routes = append(s.addresses, l.addresses...), append(s.routes, links.kernelRoutes(l, false)...)
			if l.parent != "" { // a VLAN inherits its parent's MTU
				s.sideLinks = append(s.sideLinks, sideLink{
					link:      resources.Link{Name: l.name, MAC: n.machine.MAC, Kind: "vlan", MTU: cmp.Or(l.mtu, s.nicMTU)},
					addresses: l.addresses, routes: l.routes, vlan: l.vlan,
				})
			}
		}
	}
}

func (ls *linkSet) canonicalName(name string) string {
	for _, c := range ls.cards {
		if slices.Contains(c.names, name) {
			return c.link
		}
	}
	return name
}

func (ls *linkSet) find(name string) *linkSpec {
	if i := slices.IndexFunc(ls.links, func(l *linkSpec) bool { return l.name == ls.canonicalName(name) }); i >= 0 {
		return ls.links[i]
	}
	return nil
}

func (ls *linkSet) getOrAdd(name string) *linkSpec {
	if ls.find(name) == nil {
		ls.links = append(ls.links, &linkSpec{name: ls.canonicalName(name)})
	}
	return ls.find(name)
}

func (ls *linkSet) exists(name string) bool {
	l := ls.find(name)
	return ls.canonicalName(name) == nicName || l != nil && l.logical
}

// uplink returns the link that carries the provider's network: the NIC, or the bond or bridge above it. It returns nil if any of
// them is down.
func (ls *linkSet) uplink() *linkSpec {
	up := ls.getOrAdd(nicName)
	for range ls.links {
		above := slices.IndexFunc(ls.links, func(l *linkSpec) bool {
			return slices.ContainsFunc(l.ports, func(port string) bool { return ls.canonicalName(port) == up.name })
		})
		if up.down || above < 0 {
			break
		}
		up = ls.links[above]
	}
	if up.down {
		return nil
	}
	return up
}

// addProviderAddresses adds the provider's addresses and routes to the uplink. The ::1 address comes from the Cloud's metadata,
// which only the hcloud platform reads.
func (ls *linkSet) addProviderAddresses(uplink *linkSpec, useMetadata bool) {
	m := ls.machine
	for _, a := range m.Addresses() {
		if a.Is6() && (m.AutoIPv6 || useMetadata && a == m.IPv6Net.Addr().Next()) {
			uplink.addAddress(netip.PrefixFrom(a, m.IPv6Net.Bits()))
			uplink.routes = append(uplink.routes, linkRoute{gateway: ipv6Gateway})
		}
	}
	if !uplink.dhcp || !m.IPv4.IsValid() {
		return
	}
	uplink.addAddress(netip.PrefixFrom(m.IPv4, 32))
	slices.SortStableFunc(uplink.addresses, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	if gateway := cmp.Or(m.Gateway, m.IPv4); !uplink.ignoreDHCPRoutes {
		uplink.routes = append([]linkRoute{{to: netip.PrefixFrom(gateway, 32)}, {gateway: gateway}}, uplink.routes...)
	}
}

func (l *linkSpec) addAddress(p netip.Prefix) {
	if p.IsValid() && !slices.ContainsFunc(l.addresses, func(existing netip.Prefix) bool { return existing.Addr() == p.Addr() }) {
		l.addresses = append(l.addresses, p)
	}
}

// kernelRoutes returns the routes that the kernel accepts for a link. The kernel rejects a gateway that is not on the link.
func (ls *linkSet) kernelRoutes(l *linkSpec, isUplink bool) (all []route) {
	for _, p := range l.addresses {
		all = append(all, route{to: p.Masked(), reachable: true})
	}
	for _, r := range l.routes {
		if !r.gateway.IsValid() && r.to.IsValid() {
			all = append(all, route{to: r.to, metric: r.metric, reachable: r.to.Bits() > 0})
		}
	}

	onLink := slices.Clone(all)
	for _, r := range l.routes {
		if !r.gateway.IsLinkLocalUnicast() && !slices.ContainsFunc(onLink, func(on route) bool { return on.to.Contains(r.gateway) }) {
			continue
		}
		to := cmp.Or(r.to, defaultRoutePrefix(r.gateway))
		reachable := to.Addr().IsPrivate()
		if isUplink {
			reachable = r.gateway == ipv6Gateway || r.gateway == ls.machine.Gateway || !ls.machine.Gateway.IsValid()
		}
		all = append(all, route{to, cmp.Or(r.metric, network.DefaultRouteMetric), reachable})
	}
	return all
}

func blackholeRoutes(cfg config.Provider) (all []route) {
	for _, b := range cfg.NetworkBlackholeRouteConfigs() {
		all = append(all, route{to: parsePrefixOrAddr(b.Name()), metric: b.Metric().ValueOr(network.DefaultRouteMetric)})
	}
	return all
}

// readAliases gives a fixed name only to the single card that its selector matches, and a name with %d to each.
func (ls *linkSet) readAliases(cfg config.Provider) {
	for _, a := range cfg.NetworkLinkAliasConfigs() {
		matched := slices.DeleteFunc(slices.Clone(ls.cards), func(c *card) bool {
			mac, _ := net.ParseMAC(c.mac)
			status := &networkpb.LinkStatusSpec{Type: 1, HardwareAddr: mac, PermanentAddr: mac, BusPath: c.busPath, Mtu: 1500, LinkState: true}
			ok, err := a.LinkSelector().EvalBool(celenv.LinkLocator(), map[string]any{"link": status})
			return err != nil || !ok
		})
		for i, c := range matched {
			if len(matched) == 1 || strings.Contains(a.Name(), "%d") {
				c.names = append(c.names, strings.Replace(a.Name(), "%d", strconv.Itoa(i), 1))
			}
		}
	}
}

// readDocuments reads LinkConfig, VLANConfig and similar documents.
func (ls *linkSet) readDocuments(cfg config.Provider) {
	for _, doc := range cfg.NetworkCommonLinkConfigs() {
		l := ls.getOrAdd(doc.Name())
		_, physical := doc.(configs.NetworkPhysicalLinkConfig)
		l.logical, l.down, l.mtu = !physical, !doc.Up().ValueOr(true), doc.MTU().ValueOrZero()
		switch doc := doc.(type) {
		case configs.NetworkVLANConfig:
			l.parent, l.vlan = doc.ParentLink(), doc.VLANID()
		case configs.NetworkBondConfig:
			l.ports = doc.Links()
		case configs.NetworkBridgeConfig:
			l.ports = doc.Links()
		}
		for _, a := range doc.Addresses() {
			l.addAddress(a.Address())
		}
		for _, r := range doc.Routes() {
			if r.Table().ValueOr(nethelpers.TableMain) == nethelpers.TableMain {
				l.routes = append(l.routes, linkRoute{r.Destination().ValueOrZero(), r.Gateway().ValueOrZero(), r.Metric().ValueOrZero()})
			}
		}
	}
	for _, doc := range cfg.NetworkDHCPv4Configs() {
		l := ls.getOrAdd(doc.Name())
		l.dhcp, l.ignoreDHCPRoutes = true, doc.IgnoreRoutes().ValueOrZero()
	}
}

// readDevices reads machine.network.interfaces.
func (ls *linkSet) readDevices(cfg config.Provider) {
	if cfg.Machine() == nil {
		return
	}
	for _, d := range cfg.Machine().Network().Devices() {
		if d.Selector() == nil {
			ls.readDevice(d.Interface(), d)
		}
		for _, c := range ls.cards {
			if c.matches(d.Selector()) {
				ls.readDevice(c.link, d)
			}
		}
	}
}

func (ls *linkSet) readDevice(name string, d configs.Device) {
	l := ls.getOrAdd(name)
	if d.Ignore() {
		return
	}
	l.logical = d.Bond() != nil || d.Bridge() != nil || d.WireguardConfig() != nil || d.Dummy()
	l.mtu = uint32(d.MTU())
	l.dhcp = l.dhcp || d.DHCP() && d.DHCPOptions().IPv4()
	l.addLegacyAddressesAndRoutes(d.Addresses(), d.Routes())
	if d.Bridge() != nil {
		l.ports = d.Bridge().Interfaces()
	}
	if d.Bond() != nil {
		if l.ports = d.Bond().Interfaces(); slices.ContainsFunc(d.Bond().Selectors(), ls.cards[0].matches) {
			l.ports = []string{nicName}
		}
	}
	for _, v := range d.Vlans() {
		vlan := ls.getOrAdd(nethelpers.VLANLinkName(name, v.ID()))
		vlan.logical, vlan.parent, vlan.mtu, vlan.vlan = true, name, v.MTU(), v.ID()
		vlan.addLegacyAddressesAndRoutes(v.Addresses(), v.Routes())
	}
}

func (l *linkSpec) addLegacyAddressesAndRoutes(addresses []string, routes []configs.Route) {
	for _, a := range addresses {
		l.addAddress(parsePrefixOrAddr(a))
	}
	for _, r := range routes {
		gateway, _ := netip.ParseAddr(r.Gateway())
		l.routes = append(l.routes, linkRoute{parsePrefixOrAddr(r.Network()), gateway, r.Metric()})
	}
}

// matches reports whether a selector matches the card. Source: device_config.go.
func (c *card) matches(s configs.NetworkDeviceSelector) bool {
	if s == nil || s.KernelDriver() != "" || s.PCIID() != "" || s.Physical() != nil && !*s.Physical() {
		return false
	}
	matches := func(pattern, value string) bool {
		ok, _ := path.Match(pattern, value)
		return ok || pattern == ""
	}
	return matches(s.HardwareAddress(), c.mac) && matches(s.PermanentAddress(), c.mac) && matches(s.Bus(), c.busPath)
}

// readMeta reads the metal platform's static network config. Talos ignores it if it cannot be parsed.
func (ls *linkSet) readMeta(text string) {
	var spec network.PlatformConfigSpec
	if text == "" || yaml.Unmarshal([]byte(text), &spec) != nil {
		return
	}
	for _, s := range spec.Links {
		l := ls.getOrAdd(s.Name)
		if l.mtu = cmp.Or(l.mtu, s.MTU); s.Logical {
			l.logical, l.parent, l.vlan = true, s.ParentName, s.VLAN.VID
		}
	}
	for _, a := range spec.Addresses {
		ls.getOrAdd(a.LinkName).addAddress(a.Address)
	}
	for _, r := range spec.Routes {
		l := ls.getOrAdd(r.OutLinkName)
		l.routes = append(l.routes, linkRoute{r.Destination, r.Gateway, r.Priority})
	}
	for _, o := range spec.Operators {
		if o.Operator == network.OperatorDHCP4 {
			ls.getOrAdd(o.LinkName).dhcp = true
		}
	}
}

// parsePrefixOrAddr parses a prefix, or an address as a single-host prefix. Other text gives an invalid prefix.
func parsePrefixOrAddr(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := netip.ParsePrefix(text)
	return p
}

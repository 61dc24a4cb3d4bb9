package talosnode

import (
	"cmp"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"

	networkpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/network"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A machine has one network card. Its links, addresses and routes come from the platform or META, from both forms of the machine
// config, and from DHCP, which is IPv4 only. Source: controllers/network/{link,address,route,operator}_config.go.

// nicName is the canonical name to which all names of the network card resolve.
const nicName = "the card"

const nicBusPath = "0000:01:00.0"

// ipv6Gateway is the router of every machine.
var ipv6Gateway = netip.MustParseAddr("fe80::1")

// linkSpec is the merged configuration of one interface.
type linkSpec struct {
	name             string
	logical          bool     // created by Talos; otherwise only the NIC exists
	parent           string   // of a VLAN
	ports            []string // of a bond or a bridge
	down             bool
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
	machine  *world.Machine
	nicNames []string
	links    []*linkSpec
}

// computeNetwork returns the addresses and routes that the node has under a config.
func (n *node) computeNetwork(cfg config.Provider) (addresses []netip.Prefix, routes []route) {
	w := &linkSet{machine: n.machine, nicNames: []string{n.linkName(), "enx" + strings.ReplaceAll(n.machine.MAC, ":", "")}}
	if cfg != nil {
		w.readAliases(cfg)
		w.readDevices(cfg)
		w.readDocuments(cfg)
		routes = blackholeRoutes(cfg)
	}
	if n.info.Platform == "hcloud" {
		w.getOrAdd(nicName).dhcp = true
	} else {
		w.readMeta(n.metaValue(world.MetaNetworkConfig))
	}
	if w.find(nicName) == nil && (cfg == nil || cfg.RunDefaultDHCPOperators()) {
		w.getOrAdd(nicName).dhcp = true
	}

	if up := w.uplink(); up != nil {
		w.addProviderAddresses(up, n.info.Platform == "hcloud")
		addresses, routes = up.addresses, append(routes, w.kernelRoutes(up, true)...)
	}
	for _, l := range w.links {
		if l != w.uplink() && l.logical && !l.down && (l.parent == "" || w.exists(l.parent)) {
			addresses, routes = append(addresses, l.addresses...), append(routes, w.kernelRoutes(l, false)...)
		}
	}
	return addresses, routes
}

func (w *linkSet) canonicalName(name string) string {
	if slices.Contains(w.nicNames, name) {
		return nicName
	}
	return name
}

func (w *linkSet) find(name string) *linkSpec {
	if i := slices.IndexFunc(w.links, func(l *linkSpec) bool { return l.name == w.canonicalName(name) }); i >= 0 {
		return w.links[i]
	}
	return nil
}

func (w *linkSet) getOrAdd(name string) *linkSpec {
	if w.find(name) == nil {
		w.links = append(w.links, &linkSpec{name: w.canonicalName(name)})
	}
	return w.find(name)
}

func (w *linkSet) exists(name string) bool {
	l := w.find(name)
	return w.canonicalName(name) == nicName || l != nil && l.logical
}

// uplink returns the link that carries the provider's network: the NIC, or the bond or bridge above it. It returns nil if any of
// them is down.
func (w *linkSet) uplink() *linkSpec {
	up := w.getOrAdd(nicName)
	for range w.links {
		above := slices.IndexFunc(w.links, func(l *linkSpec) bool {
			return slices.ContainsFunc(l.ports, func(port string) bool { return w.canonicalName(port) == up.name })
		})
		if up.down || above < 0 {
			break
		}
		up = w.links[above]
	}
	if up.down {
		return nil
	}
	return up
}

// addProviderAddresses adds the provider's addresses and routes to the uplink. The ::1 address comes from the Cloud's metadata,
// which only the hcloud platform reads.
func (w *linkSet) addProviderAddresses(up *linkSpec, metadata bool) {
	m := w.machine
	for _, a := range m.Addresses() {
		if a.Is6() && (m.AutoIPv6 || metadata && a == m.IPv6Net.Addr().Next()) {
			up.addAddress(netip.PrefixFrom(a, m.IPv6Net.Bits()))
			up.routes = append(up.routes, linkRoute{gateway: ipv6Gateway})
		}
	}
	if !up.dhcp || !m.IPv4.IsValid() {
		return
	}
	up.addAddress(netip.PrefixFrom(m.IPv4, 32))
	slices.SortStableFunc(up.addresses, func(a, b netip.Prefix) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	if gateway := cmp.Or(m.Gateway, m.IPv4); !up.ignoreDHCPRoutes {
		up.routes = append([]linkRoute{{to: netip.PrefixFrom(gateway, 32)}, {gateway: gateway}}, up.routes...)
	}
}

func (l *linkSpec) addAddress(p netip.Prefix) {
	if p.IsValid() && !slices.ContainsFunc(l.addresses, func(has netip.Prefix) bool { return has.Addr() == p.Addr() }) {
		l.addresses = append(l.addresses, p)
	}
}

// kernelRoutes returns the routes that the kernel accepts for a link. The kernel rejects a gateway that is not on the link.
func (w *linkSet) kernelRoutes(l *linkSpec, uplink bool) (all []route) {
	for _, p := range l.addresses {
		all = append(all, route{to: p.Masked(), delivers: true})
	}
	for _, r := range l.routes {
		if !r.gateway.IsValid() && r.to.IsValid() {
			all = append(all, route{to: r.to, metric: r.metric, delivers: r.to.Bits() > 0})
		}
	}

	onLink := slices.Clone(all)
	for _, r := range l.routes {
		if !r.gateway.IsLinkLocalUnicast() && !slices.ContainsFunc(onLink, func(on route) bool { return on.to.Contains(r.gateway) }) {
			continue
		}
		to := cmp.Or(r.to, defaultRoutePrefix(r.gateway))
		delivers := to.Addr().IsPrivate()
		if uplink {
			delivers = r.gateway == ipv6Gateway || r.gateway == w.machine.Gateway || !w.machine.Gateway.IsValid()
		}
		all = append(all, route{to, cmp.Or(r.metric, network.DefaultRouteMetric), delivers})
	}
	return all
}

func blackholeRoutes(cfg config.Provider) (all []route) {
	for _, b := range cfg.NetworkBlackholeRouteConfigs() {
		all = append(all, route{to: parsePrefixOrAddr(b.Name()), metric: b.Metric().ValueOr(network.DefaultRouteMetric)})
	}
	return all
}

func (w *linkSet) readAliases(cfg config.Provider) {
	mac, _ := net.ParseMAC(w.machine.MAC)
	status := &networkpb.LinkStatusSpec{Type: 1, HardwareAddr: mac, PermanentAddr: mac, BusPath: nicBusPath, Mtu: 1500, LinkState: true}
	for _, a := range cfg.NetworkLinkAliasConfigs() {
		if ok, err := a.LinkSelector().EvalBool(celenv.LinkLocator(), map[string]any{"link": status}); err == nil && ok {
			w.nicNames = append(w.nicNames, strings.Replace(a.Name(), "%d", "0", 1))
		}
	}
}

// readDocuments reads LinkConfig, VLANConfig and similar documents.
func (w *linkSet) readDocuments(cfg config.Provider) {
	for _, doc := range cfg.NetworkCommonLinkConfigs() {
		l := w.getOrAdd(doc.Name())
		_, physical := doc.(configs.NetworkPhysicalLinkConfig)
		l.logical, l.down = !physical, !doc.Up().ValueOr(true)
		switch doc := doc.(type) {
		case configs.NetworkVLANConfig:
			l.parent = doc.ParentLink()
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
		l := w.getOrAdd(doc.Name())
		l.dhcp, l.ignoreDHCPRoutes = true, doc.IgnoreRoutes().ValueOrZero()
	}
}

// readDevices reads machine.network.interfaces.
func (w *linkSet) readDevices(cfg config.Provider) {
	if cfg.Machine() == nil {
		return
	}
	for _, d := range cfg.Machine().Network().Devices() {
		name := d.Interface()
		if w.matchesNIC(d.Selector()) {
			name = nicName
		}
		l := w.getOrAdd(name)
		if d.Ignore() {
			continue
		}
		l.logical = d.Bond() != nil || d.Bridge() != nil || d.WireguardConfig() != nil || d.Dummy()
		l.dhcp = l.dhcp || d.DHCP() && d.DHCPOptions().IPv4()
		l.addFromStrings(d.Addresses(), d.Routes())
		if d.Bridge() != nil {
			l.ports = d.Bridge().Interfaces()
		}
		if d.Bond() != nil {
			if l.ports = d.Bond().Interfaces(); slices.ContainsFunc(d.Bond().Selectors(), w.matchesNIC) {
				l.ports = []string{nicName}
			}
		}
		for _, v := range d.Vlans() {
			vlan := w.getOrAdd(nethelpers.VLANLinkName(name, v.ID()))
			vlan.logical, vlan.parent = true, name
			vlan.addFromStrings(v.Addresses(), v.Routes())
		}
	}
}

func (l *linkSpec) addFromStrings(addresses []string, routes []configs.Route) {
	for _, a := range addresses {
		l.addAddress(parsePrefixOrAddr(a))
	}
	for _, r := range routes {
		gateway, _ := netip.ParseAddr(r.Gateway())
		l.routes = append(l.routes, linkRoute{parsePrefixOrAddr(r.Network()), gateway, r.Metric()})
	}
}

// matchesNIC reports whether a selector matches the NIC, which has no driver and no PCI ID. Source: device_config.go.
func (w *linkSet) matchesNIC(s configs.NetworkDeviceSelector) bool {
	if s == nil || s.KernelDriver() != "" || s.PCIID() != "" || s.Physical() != nil && !*s.Physical() {
		return false
	}
	matches := func(pattern, value string) bool {
		ok, _ := path.Match(pattern, value)
		return ok || pattern == ""
	}
	return matches(s.HardwareAddress(), w.machine.MAC) && matches(s.PermanentAddress(), w.machine.MAC) && matches(s.Bus(), nicBusPath)
}

// readMeta reads the metal platform's static network config. Talos ignores it if it cannot be parsed.
func (w *linkSet) readMeta(text string) {
	var spec network.PlatformConfigSpec
	if text == "" || yaml.Unmarshal([]byte(text), &spec) != nil {
		return
	}
	for _, s := range spec.Links {
		if l := w.getOrAdd(s.Name); s.Logical {
			l.logical, l.parent = true, s.ParentName
		}
	}
	for _, a := range spec.Addresses {
		w.getOrAdd(a.LinkName).addAddress(a.Address)
	}
	for _, r := range spec.Routes {
		l := w.getOrAdd(r.OutLinkName)
		l.routes = append(l.routes, linkRoute{r.Destination, r.Gateway, r.Priority})
	}
	for _, o := range spec.Operators {
		if o.Operator == network.OperatorDHCP4 {
			w.getOrAdd(o.LinkName).dhcp = true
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

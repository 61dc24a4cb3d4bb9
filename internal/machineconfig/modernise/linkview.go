package modernise

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	conf "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// networkView models what Talos' network controllers derive from a config, from both legacy interfaces and link documents.
type networkView struct {
	links   map[string]map[string]any
	aliases map[string]string // alias name to its selector
}

func viewLinks(p config.Provider) any {
	n := &networkView{links: map[string]map[string]any{}, aliases: map[string]string{}}
	for _, a := range p.NetworkLinkAliasConfigs() {
		n.aliases[a.Name()] = "card(" + normalizeCEL(a.LinkSelector().String()) + ")"
	}
	for _, d := range p.Machine().Network().Devices() {
		n.addDevice(d)
	}

	for _, c := range p.NetworkCommonLinkConfigs() {
		n.addLinkDocument(c)
	}
	for _, d := range p.NetworkDHCPv4Configs() {
		id := ""
		if d.ClientIdentifier() != nethelpers.ClientIdentifierNone {
			id = d.ClientIdentifier().String()
		}
		n.addDHCP(d.Name(), "dhcp4", d.RouteMetric().ValueOr(0), id)
	}

	for _, d := range p.NetworkDHCPv6Configs() {
		n.addDHCP(d.Name(), "dhcp6", d.RouteMetric().ValueOr(0), strings.ReplaceAll(fmt.Sprintf("%x", []byte(d.DUIDRaw().ValueOrZero())), ":", ""))
	}
	for _, v := range p.NetworkVirtualIPConfigs() {
		token := ""
		if h, ok := v.(conf.NetworkHCloudVIPConfig); ok {
			token = h.HCloudAPIToken()
		}
		n.addVIP(v.Link(), v.VIP().String(), token)
	}

	out := map[string]any{"defaultDHCP": fmt.Sprint(p.RunDefaultDHCPOperators())}
	all := map[string]any{}
	for name, l := range n.links {
		all[name] = l
	}
	out["links"] = all
	return out
}

// canonicalName returns the same name for an alias and for the selector that it was created from.
func (n *networkView) canonicalName(name string) string {
	if a, ok := n.aliases[name]; ok {
		return a
	}
	if base, id, ok := strings.Cut(name, "."); ok && n.aliases[base] != "" {
		return n.aliases[base] + "." + id
	}
	return name
}

func (n *networkView) ensureLink(name string) map[string]any {
	name = n.canonicalName(name)
	if n.links[name] == nil {
		n.links[name] = map[string]any{"up": "true"}
	}
	return n.links[name]
}

func appendToKey(m map[string]any, key string, v any) {
	list, _ := m[key].([]any)
	m[key] = append(list, v)
}

func (n *networkView) addDHCP(link, kind string, metric uint32, id string) {
	if metric == 0 {
		metric = 1024
	}
	n.ensureLink(link)[kind] = strings.TrimSpace(fmt.Sprintf("metric %d %s", metric, id))
}

func (n *networkView) addVIP(link, ip, token string) {
	m := n.ensureLink(link)
	appendToKey(m, "vip", ip)
	if token != "" {
		m["vipToken"] = token
	}
}

func (n *networkView) addDevice(d conf.Device) {
	name := d.Interface()
	if s := d.Selector(); s != nil && name == "" {
		match, _ := (&rewriter{vars: &variableMask{}}).linkSelectorCEL(legacyField{}, selectorNode(s))
		name = "card(" + normalizeCEL(match) + ")"
	}

	if d.Ignore() {
		n.ensureLink(name)["ignore"] = "true"
		return
	}
	m := n.ensureLink(name)
	setIfNotNil(m, "mtu", numberOrNil(d.MTU()))
	n.addLegacyLinkKind(name, m, d)
	n.addAddressesAndRoutes(m, d.Addresses(), d.Routes())
	n.addLegacyDHCP(name, d.DHCP(), d.DHCPOptions())
	n.addLegacyVIP(name, d.VIPConfig())

	for _, v := range d.Vlans() {
		vlan := fmt.Sprintf("%s.%d", name, v.ID())
		if !strings.HasPrefix(name, "card(") {
			vlan = nethelpers.VLANLinkName(name, v.ID())
		}
		l := n.ensureLink(vlan)
		l["vlan"] = fmt.Sprintf("%d of %s", v.ID(), name)
		setIfNotNil(l, "mtu", numberOrNil(v.MTU()))
		n.addAddressesAndRoutes(l, v.Addresses(), v.Routes())
		n.addLegacyDHCP(vlan, v.DHCP(), v.DHCPOptions())
		n.addLegacyVIP(vlan, v.VIPConfig())
	}
}

func selectorNode(s conf.NetworkDeviceSelector) *yaml.Node {
	m := yamlnode.Mapping()
	for key, v := range map[string]string{
		"hardwareAddr": s.HardwareAddress(), "permanentAddr": s.PermanentAddress(), "pciID": s.PCIID(),
		"driver": s.KernelDriver(), "busPath": s.Bus(),
	} {
		if v != "" {
			mergeKey(m, yamlnode.String(key), yamlnode.String(v))
		}
	}
	return m
}

func (n *networkView) addLegacyLinkKind(name string, m map[string]any, d conf.Device) {
	if d.Dummy() {
		m["kind"] = "dummy"
	}
	if b := d.Bond(); b != nil {
		m["kind"] = "bond"
		m["bond"] = viewLegacyBond(b)
		for i, l := range b.Interfaces() {
			n.ensureLink(l)["master"] = fmt.Sprintf("%s %d", name, i)
		}
		for i, s := range b.Selectors() {
			match, _ := (&rewriter{vars: &variableMask{}}).linkSelectorCEL(legacyField{}, selectorNode(s))
			n.ensureLink("card(" + normalizeCEL(match) + ")")["master"] = fmt.Sprintf("%s %d", name, i)
		}
	}

	if b := d.Bridge(); b != nil {
		m["kind"] = "bridge"
		setIfNotNil(m, "stp", toViewValue(reflect.ValueOf(b.STP().Enabled())))
		setIfNotNil(m, "vlanFiltering", toViewValue(reflect.ValueOf(b.VLAN().FilteringEnabled())))
		for _, l := range b.Interfaces() {
			n.ensureLink(l)["master"] = name
		}
	}

	if b := d.BridgePort(); b != nil {
		m["master"] = b.Master()
	}
	if w := d.WireguardConfig(); w != nil {
		m["kind"] = "wireguard"
		m["wireguard"] = normalizeWireguard(callGetters(reflect.ValueOf(&w).Elem(), nil))
	}
}

// viewLegacyBond interprets mode names as the controller does.
func viewLegacyBond(b conf.Bond) any {
	out := callGetters(reflect.ValueOf(&b).Elem(), func(n string) bool {
		return !strings.Contains(" Interfaces Selectors ARPIPTarget ADActorSystem Primary UseCarrier ", " "+n+" ")
	})
	mode, _ := nethelpers.BondModeByName(b.Mode())
	setIfNotNil(out, "Mode", mode.String())
	return normalizeBond(out)
}

// normalizeBond gives the fields of legacy and new bonds the same names, and drops defaults.
func normalizeBond(m map[string]any) map[string]any {
	for old, renamed := range map[string]string{"XmitHashPolicy": "HashPolicy", "FailOverMAC": "FailOverMac"} {
		if v, ok := m[old]; ok {
			delete(m, old)
			m[renamed] = v
		}
	}
	for k, v := range m { // the zero values of the controllers' enums
		if s, ok := v.(string); ok && strings.Contains(" layer2 slow none any always stable ", " "+s+" ") {
			delete(m, k)
		}
	}
	return m
}

func (n *networkView) addAddressesAndRoutes(m map[string]any, addresses []string, routes []conf.Route) {
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a); err == nil {
			a = p.String()
		} else if ip, err := netip.ParseAddr(a); err == nil {
			a = netip.PrefixFrom(ip, ip.BitLen()).String()
		}
		appendToKey(m, "addresses", a)
	}
	for _, r := range routes {
		appendToKey(m, "routes", formatRoute(r.Network(), r.Gateway(), r.Source(), r.Metric(), r.MTU()))
	}
}

func formatRoute(network, gateway, source string, metric, mtu uint32) string {
	if metric == 0 {
		metric = 1024
	}
	if strings.HasSuffix(network, "/0") {
		network = "" // both forms may omit the default route's destination
	}
	return fmt.Sprintf("to %s via %s from %s metric %d mtu %d", network, gateway, source, metric, mtu)
}

func (n *networkView) addLegacyDHCP(link string, enabled bool, o conf.DHCPOptions) {
	if enabled && o.IPv4() {
		n.addDHCP(link, "dhcp4", o.RouteMetric(), "")
	}
	if enabled && o.IPv6() {
		n.addDHCP(link, "dhcp6", o.RouteMetric(), o.DUIDv6())
	}
}

func (n *networkView) addLegacyVIP(link string, v conf.VIPConfig) {
	if v == nil || reflect.ValueOf(v).IsNil() {
		return
	}
	token := ""
	if v.HCloud() != nil {
		token = v.HCloud().APIToken()
	}
	if v.EquinixMetal() != nil {
		token = v.EquinixMetal().APIToken()
	}
	n.addVIP(link, v.IP(), token)
}

func (n *networkView) addLinkDocument(c conf.NetworkCommonLinkConfig) {
	m := n.ensureLink(c.Name())
	if up, ok := c.Up().Get(); ok && !up {
		delete(m, "up")
	}
	setIfNotNil(m, "mtu", numberOrNil(c.MTU().ValueOr(0)))
	for _, a := range c.Addresses() {
		appendToKey(m, "addresses", a.Address().String())
	}
	for _, r := range c.Routes() {
		text := func(a netip.Addr) string {
			if !a.IsValid() {
				return ""
			}
			return a.String()
		}
		destination := ""
		if d, ok := r.Destination().Get(); ok {
			destination = d.String()
		}
		appendToKey(m, "routes", formatRoute(destination, text(r.Gateway().ValueOrZero()), text(r.Source().ValueOrZero()), r.Metric().ValueOr(0), r.MTU().ValueOr(0)))
	}
	n.addDocumentLinkKind(m, c)
}

func (n *networkView) addDocumentLinkKind(m map[string]any, c conf.NetworkCommonLinkConfig) {
	switch d := c.(type) {
	case conf.NetworkDummyLinkConfig:
		m["kind"] = "dummy"
	case conf.NetworkVLANConfig:
		m["vlan"] = fmt.Sprintf("%d of %s", d.VLANID(), n.canonicalName(d.ParentLink()))
	case conf.NetworkBondConfig:
		m["kind"] = "bond"
		m["bond"] = normalizeBond(callGetters(reflect.ValueOf(&d).Elem(), func(name string) bool {
			return !strings.Contains(" Name Up MTU Addresses Routes Multicast HardwareAddress Links UseCarrier Kind APIVersion Clone ", " "+name+" ")
		}))
		for i, l := range d.Links() {
			n.ensureLink(l)["master"] = fmt.Sprintf("%s %d", c.Name(), i)
		}
	case conf.NetworkBridgeConfig:
		m["kind"] = "bridge"
		setIfNotNil(m, "stp", toViewValue(reflect.ValueOf(d.STP().Enabled().ValueOr(false))))
		setIfNotNil(m, "vlanFiltering", toViewValue(reflect.ValueOf(d.VLAN().FilteringEnabled().ValueOr(false))))
		for _, l := range d.Links() {
			n.ensureLink(l)["master"] = c.Name()
		}
	case conf.NetworkWireguardConfig:
		m["kind"] = "wireguard"
		w := callGetters(reflect.ValueOf(&d).Elem(), func(name string) bool {
			return strings.Contains(" PrivateKey ListenPort FirewallMark Peers ", " "+name+" ")
		})
		m["wireguard"] = normalizeWireguard(w)
	}
}

// normalizeWireguard renames the one field that differs in documents to its legacy name.
func normalizeWireguard(m map[string]any) map[string]any {
	peers, _ := m["Peers"].([]any)
	for _, p := range peers {
		peer, _ := p.(map[string]any)
		if v, ok := peer["PersistentKeepalive"]; ok {
			delete(peer, "PersistentKeepalive")
			peer["PersistentKeepaliveInterval"] = v
		}
	}
	return m
}

package rescue

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Network is a static network configuration for META (0xa, Talos' MetalNetworkPlatformConfig), which a machine without DHCP
// needs to fetch its config. It stays in effect beside the config's network settings, which take precedence.
type Network struct {
	MAC       string         // Talos 1.9 and later name the interface after it: enx…
	Addresses []netip.Prefix // at Hetzner, IPv4 is /32: neighbours are reached only through the gateway
	Gateways  []netip.Addr   // one for each address family in use
	DNS       []netip.Addr
	NTP       []string
	Hostname  string
	VLAN      *VLAN // for machines that are reachable only through a vSwitch
}

// VLAN is a vSwitch on the interface.
type VLAN struct {
	ID      int // 4000 to 4091
	Address netip.Prefix
	Gateway netip.Addr // the zero value means none
}

// vlanMTU is the MTU of Hetzner's vSwitches.
const vlanMTU = 1400

// Hetzner's resolvers and time servers. Machines without IPv4 need the IPv6 resolvers.
var (
	hetznerDNS = []string{"185.12.64.1", "185.12.64.2", "2a01:4ff:ff00::add:1", "2a01:4ff:ff00::add:2"}
	hetznerNTP = []string{"ntp1.hetzner.de", "ntp2.hetzner.com", "ntp3.hetzner.net"}
)

// linkLocalGateway is the IPv6 gateway at Hetzner.
var linkLocalGateway = netip.MustParseAddr("fe80::1")

// StaticNetwork derives a static configuration from the rescue system's current network. With atHetzner it uses Hetzner's
// resolvers and time servers instead of Talos' defaults. The error is fleet.Refused if there is no usable address or gateway.
func StaticNetwork(server string, facts fleet.Facts, atHetzner bool) (Network, error) {
	nic, ok := mainNIC(facts)
	if !ok {
		return Network{}, fleet.Errorf(fleet.Refused, "server %s: no interface of its rescue system has a public address to make static", server).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).
			WithHint("install it without a static network if DHCP is available")
	}

	n := Network{MAC: nic.MAC}
	has4, has6 := false, false
	for _, text := range nic.Addresses {
		p, err := netip.ParsePrefix(text)
		switch {
		case err != nil || !p.Addr().IsGlobalUnicast():
		case p.Addr().Is4() && !has4:
			if atHetzner {
				p = netip.PrefixFrom(p.Addr(), 32)
			}
			n.Addresses, has4 = append(n.Addresses, p), true
		case p.Addr().Is6() && !has6:
			n.Addresses, has6 = append(n.Addresses, p), true
		}
	}

	if gw, err := netip.ParseAddr(facts.Gateway); has4 && err == nil {
		n.Gateways = append(n.Gateways, gw)
	} else if has4 && !has6 {
		return n, fleet.Errorf(fleet.Refused, "server %s: its rescue system has no default gateway to make static", server)
	}

	if has6 {
		gw, err := netip.ParseAddr(facts.Gateway6)
		if err != nil {
			gw = linkLocalGateway
		}
		n.Gateways = append(n.Gateways, gw.WithZone(""))
	}

	if atHetzner {
		n.NTP = hetznerNTP
		for _, text := range hetznerDNS {
			if a := netip.MustParseAddr(text); a.Is4() && has4 || a.Is6() && has6 {
				n.DNS = append(n.DNS, a)
			}
		}
	}
	return n, n.Check(server)
}

// mainNIC picks the interface for Talos' static addresses: one with an address, preferably up.
func mainNIC(facts fleet.Facts) (found fleet.NIC, ok bool) {
	for _, nic := range facts.NICs {
		if len(nic.Addresses) > 0 && nic.MAC != "" && (!ok || nic.Up && !found.Up) {
			found, ok = nic, true
		}
	}
	return found, ok
}

// Check rejects a network without a valid MAC or any address.
func (n Network) Check(server string) error {
	mac, err := net.ParseMAC(n.MAC)
	if err != nil || len(mac) != 6 {
		return fleet.Errorf(fleet.Refused, "server %s: %q is not a MAC address", server, n.MAC)
	}
	if len(n.Addresses) == 0 && n.VLAN == nil {
		return fleet.Errorf(fleet.Refused, "server %s: its rescue system has no address to make static", server)
	}
	return nil
}

// networkYAML is Talos' PlatformConfigSpec as documented, limited to the fields that every version from 1.9 knows. Source: talos
// pkg/machinery/resources/network; docs "Metal Network Configuration".
type networkYAML struct {
	Addresses   []addressYAML  `yaml:"addresses,omitempty"`
	Links       []linkYAML     `yaml:"links"`
	Routes      []routeYAML    `yaml:"routes,omitempty"`
	Hostnames   []hostnameYAML `yaml:"hostnames,omitempty"`
	Resolvers   []resolverYAML `yaml:"resolvers,omitempty"`
	TimeServers []timeYAML     `yaml:"timeServers,omitempty"`
}

type addressYAML struct {
	Address netip.Prefix `yaml:"address"`
	Link    string       `yaml:"linkName"`
	Family  string       `yaml:"family"`
	Scope   string       `yaml:"scope"`
	Flags   string       `yaml:"flags"`
	Layer   string       `yaml:"layer"`
}

type linkYAML struct {
	Name    string        `yaml:"name"`
	Logical bool          `yaml:"logical,omitempty"`
	Up      bool          `yaml:"up"`
	MTU     int           `yaml:"mtu,omitempty"`
	Kind    string        `yaml:"kind,omitempty"`
	Type    string        `yaml:"type,omitempty"`
	Parent  string        `yaml:"parentName,omitempty"`
	VLAN    *linkVLANYAML `yaml:"vlan,omitempty"`
	Layer   string        `yaml:"layer"`
}

type linkVLANYAML struct {
	ID       int    `yaml:"vlanID"`
	Protocol string `yaml:"vlanProtocol"`
}

type routeYAML struct {
	Family      string `yaml:"family"`
	Destination string `yaml:"dst,omitempty"` // "": the default route
	Gateway     string `yaml:"gateway,omitempty"`
	Link        string `yaml:"outLinkName"`
	Table       string `yaml:"table"`
	Priority    int    `yaml:"priority,omitempty"`
	Scope       string `yaml:"scope"`
	Type        string `yaml:"type"`
	Protocol    string `yaml:"protocol"`
	Layer       string `yaml:"layer"`
}

type hostnameYAML struct {
	Hostname string `yaml:"hostname"`
	Layer    string `yaml:"layer"`
}

type resolverYAML struct {
	Servers []netip.Addr `yaml:"dnsServers"`
	Layer   string       `yaml:"layer"`
}

type timeYAML struct {
	Servers []string `yaml:"timeServers"`
	Layer   string   `yaml:"layer"`
}

// platformLayer is the layer of network settings that a machine config overrides.
const platformLayer = "platform"

// YAML encodes the network as a META value.
func (n Network) YAML() (string, error) {
	link := "enx" + strings.ToLower(strings.ReplaceAll(n.MAC, ":", ""))
	// Listing a link turns off DHCP on it.
	out := networkYAML{Links: []linkYAML{{Name: link, Up: true, Layer: platformLayer}}}
	for _, a := range n.Addresses {
		out.addAddress(a, link)
	}

	for _, gw := range n.Gateways {
		if !n.isOnLink(gw) {
			out.addRoute(netip.Addr{}, netip.PrefixFrom(gw, gw.BitLen()).String(), link, "link")
		}
		out.addRoute(gw, "", link, "global")
	}

	if v := n.VLAN; v != nil {
		name := fmt.Sprintf("vlan%d", v.ID)
		out.Links = append(out.Links, linkYAML{
			Name: name, Logical: true, Up: true, MTU: vlanMTU, Kind: "vlan", Type: "ether", Parent: link,
			VLAN: &linkVLANYAML{ID: v.ID, Protocol: "802.1q"}, Layer: platformLayer,
		})
		out.addAddress(v.Address, name)
		if v.Gateway.IsValid() {
			out.addRoute(v.Gateway, "", name, "global") // the VLAN's network contains the gateway
		}
	}

	if n.Hostname != "" {
		out.Hostnames = []hostnameYAML{{n.Hostname, platformLayer}}
	}
	if len(n.DNS) > 0 {
		out.Resolvers = []resolverYAML{{n.DNS, platformLayer}}
	}

	if len(n.NTP) > 0 {
		out.TimeServers = []timeYAML{{n.NTP, platformLayer}}
	}
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)

	if err := enc.Encode(out); err != nil {
		return "", fmt.Errorf("static network: %w", err)
	}
	return b.String(), enc.Close()
}

func (y *networkYAML) addAddress(a netip.Prefix, link string) {
	y.Addresses = append(y.Addresses, addressYAML{a, link, addressFamily(a.Addr()), "global", "permanent", platformLayer})
}

// isOnLink reports whether gw is link-local or in one of the machine's networks. A /32 contains no gateway.
func (n Network) isOnLink(gw netip.Addr) bool {
	return gw.IsLinkLocalUnicast() || slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Contains(gw) })
}

// defaultPriority is Talos' metric for IPv4 default routes. IPv6 uses twice that.
const defaultPriority = 1024

func (y *networkYAML) addRoute(gw netip.Addr, dst, link, scope string) {
	r := routeYAML{
		Family: "inet4", Destination: dst, Link: link, Table: "main", Priority: defaultPriority, Scope: scope, Type: "unicast", Protocol: "static", Layer: platformLayer,
	}
	if gw.IsValid() {
		r.Gateway = gw.String()
	}
	if gw.Is6() || strings.Contains(dst, ":") {
		r.Family, r.Priority = "inet6", 2*defaultPriority
	}
	y.Routes = append(y.Routes, r)
}

func addressFamily(a netip.Addr) string {
	if a.Is4() {
		return "inet4"
	}
	return "inet6"
}

// describeNetwork lists the addresses in a META network value, for display.
func describeNetwork(text string) string {
	var n networkYAML
	if err := yamlnode.Unmarshal([]byte(text), &n, yamlnode.File); err != nil {
		return "unreadable static network"
	}
	var addresses []string
	for _, a := range n.Addresses {
		addresses = append(addresses, a.Address.String())
	}
	if len(addresses) == 0 {
		return "static network without addresses"
	}
	return "static network " + strings.Join(addresses, " and ")
}

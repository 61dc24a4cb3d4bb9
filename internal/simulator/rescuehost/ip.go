package rescuehost

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// ipLink is an entry of "ip -j addr".
type ipLink struct {
	Name      string      `json:"ifname"`
	State     string      `json:"operstate"`
	MAC       string      `json:"address"`
	Addresses []ipAddress `json:"addr_info"`
}

type ipAddress struct {
	Family    string `json:"family"`
	Local     string `json:"local"`
	PrefixLen int    `json:"prefixlen"`
	Scope     string `json:"scope"`
}

// ipRoute is an entry of "ip -j route".
type ipRoute struct {
	Destination string `json:"dst"`
	Gateway     string `json:"gateway,omitempty"`
	Device      string `json:"dev"`
}

func runIP(c *call) error {
	var result any
	switch {
	case c.argsMatch("-j addr"):
		result = c.host.links()
	case c.argsMatch("-j route"):
		result = c.host.ipv4Routes()
	case c.argsMatch("-j route show default"):
		result = slices.DeleteFunc(c.host.ipv4Routes(), func(r ipRoute) bool { return r.Destination != "default" })
	case c.argsMatch("-j -6 route show default"):
		result = []ipRoute{}
		if c.host.machine.IPv6Net.IsValid() {
			result = []ipRoute{{"default", "fe80::1", "eth0"}}
		}
	default:
		return c.unsupported()
	}
	return json.NewEncoder(c.stdout).Encode(result)
}

// ipv4Prefix returns the address that DHCP assigns: a /26 on dedicated servers, a /32 in the cloud.
func (h *Host) ipv4Prefix() netip.Prefix {
	if h.machine.Kind == world.Cloud {
		return netip.PrefixFrom(h.machine.IPv4, 32)
	}
	return netip.PrefixFrom(h.machine.IPv4, 26)
}

// ipv6Address returns ::2 of the machine's network.
func (h *Host) ipv6Address() netip.Addr { return h.machine.IPv6Net.Addr().Next().Next() }

func (h *Host) links() []ipLink {
	m := h.machine
	eth := ipLink{Name: "eth0", State: "UP", MAC: m.MAC}
	if m.IPv4.IsValid() {
		eth.Addresses = append(eth.Addresses, ipAddress{"inet", m.IPv4.String(), h.ipv4Prefix().Bits(), "global"})
	}
	if m.IPv6Net.IsValid() {
		eth.Addresses = append(eth.Addresses, ipAddress{"inet6", h.ipv6Address().String(), 64, "global"})
	}
	if mac, err := net.ParseMAC(m.MAC); err == nil {
		eui64 := netip.AddrFrom16([16]byte{0xfe, 0x80, 8: mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
		eth.Addresses = append(eth.Addresses, ipAddress{"inet6", eui64.String(), 64, "link"})
	}
	loopback := ipLink{"lo", "UNKNOWN", "00:00:00:00:00:00", []ipAddress{{"inet", "127.0.0.1", 8, "host"}, {"inet6", "::1", 128, "host"}}}
	return []ipLink{loopback, eth}
}

func (h *Host) ipv4Routes() []ipRoute {
	m := h.machine
	if !m.IPv4.IsValid() {
		return []ipRoute{}
	}
	network, gateway := h.ipv4Prefix().Masked(), m.Gateway
	if m.Kind == world.Cloud {
		if !gateway.IsValid() {
			gateway = netip.MustParseAddr("172.31.1.1")
		}
		return []ipRoute{{"default", gateway.String(), "eth0"}, {gateway.String(), "", "eth0"}}
	}
	if !gateway.IsValid() {
		gateway = network.Addr().Next()
	}
	return []ipRoute{{"default", gateway.String(), "eth0"}, {network.String(), "", "eth0"}}
}

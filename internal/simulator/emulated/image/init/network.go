package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
	"golang.org/x/sys/unix"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

// platformConfig is the supported subset of Talos' MetalNetworkPlatformConfig (talos pkg/machinery/resources/network and
// internal/app/machined/pkg/runtime.PlatformNetworkConfig).
type platformConfig struct {
	Addresses []struct {
		Address  netip.Prefix `yaml:"address"`
		LinkName string       `yaml:"linkName"`
	} `yaml:"addresses"`
	Links []struct {
		Name    string `yaml:"name"`
		Logical bool   `yaml:"logical"`
		Up      bool   `yaml:"up"`
		MTU     uint32 `yaml:"mtu"`
	} `yaml:"links"`
	Routes []struct {
		Destination string     `yaml:"dst"`
		Gateway     netip.Addr `yaml:"gateway"`
		OutLinkName string     `yaml:"outLinkName"`
		Flags       string     `yaml:"flags"`
	} `yaml:"routes"`
	Hostnames []struct {
		Hostname string `yaml:"hostname"`
	} `yaml:"hostnames"`
	Resolvers []struct {
		DNSServers []string `yaml:"dnsServers"`
	} `yaml:"resolvers"`
}

// dhcpConfig is the configuration that QEMU's user network would hand out by DHCP.
const dhcpConfig = `
addresses: [{address: 10.0.2.15/24}]
routes: [{gateway: 10.0.2.2}]
resolvers: [{dnsServers: [10.0.2.3]}]
`

// configureNetwork applies META's network config, or else dhcpConfig.
func (m *machine) configureNetwork() error {
	text, from := m.meta[keyNetwork], "META"
	if text == "" {
		text, from = dhcpConfig, "DHCP"
	}
	var c platformConfig
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		return fmt.Errorf("network config of %s: %w", from, err)
	}

	for _, l := range c.Links {
		if l.Logical {
			return fmt.Errorf("network config of %s: this init knows no logical links, as %s is", from, l.Name)
		}
	}

	if err := m.applyNetwork(c); err != nil {
		return fmt.Errorf("network config of %s: %w", from, err)
	}
	reported := map[string]string{"from": from}
	for i, a := range c.Addresses {
		reported[fmt.Sprintf("address%d", i)] = strings.TrimSpace(a.LinkName + " " + a.Address.String())
	}

	for i, r := range c.Routes {
		reported[fmt.Sprintf("route%d", i)] = strings.TrimSpace(r.OutLinkName + " " + r.Destination + " via " + r.Gateway.String())
	}
	m.report(console.Event{Name: console.Network, Values: reported})
	return nil
}

// applyNetwork sets up links, addresses and routes. Without udev, links keep their kernel names, so any Talos link name means
// the only card, unless it contains a different MAC address.
func (m *machine) applyNetwork(c platformConfig) error {
	sock, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer unix.Close(sock)

	if err := setLinkUp(sock, 1); err != nil {
		return err
	}
	if err := setLinkUp(sock, m.nic.Index); err != nil {
		return err
	}

	if err := m.waitForCarrier(); err != nil {
		return err
	}
	for _, a := range c.Addresses {
		if err := m.checkLinkName(a.LinkName); err != nil {
			return err
		}
		if err := addAddress(sock, m.nic.Index, a.Address); err != nil {
			return fmt.Errorf("address %s: %w", a.Address, err)
		}
	}

	for _, r := range c.Routes {
		if err := m.checkLinkName(r.OutLinkName); err != nil {
			return err
		}
		if err := addRoute(sock, m.nic.Index, r.Destination, r.Gateway, strings.Contains(r.Flags, "onlink")); err != nil {
			return fmt.Errorf("route to %q via %s: %w", r.Destination, r.Gateway, err)
		}
	}

	for _, h := range c.Hostnames {
		if err := unix.Sethostname([]byte(h.Hostname)); err != nil {
			return fmt.Errorf("hostname %q: %w", h.Hostname, err)
		}
	}

	var servers bytes.Buffer
	for _, r := range c.Resolvers {
		for _, d := range r.DNSServers {
			fmt.Fprintln(&servers, "nameserver", d)
		}
	}

	if err := os.MkdirAll("/etc", 0o755); err != nil {
		return err
	}
	return os.WriteFile("/etc/resolv.conf", servers.Bytes(), 0o600)
}

// checkLinkName rejects a name that refers to another card. "enx" plus the MAC address is one of Talos' names for a link.
func (m *machine) checkLinkName(name string) error {
	digits, ok := strings.CutPrefix(name, "enx")
	if own := strings.ReplaceAll(m.nic.HardwareAddr.String(), ":", ""); ok && digits != own {
		return fmt.Errorf("there is no link %s: the card's address is %s", name, own)
	}
	return nil
}

func (m *machine) waitForCarrier() error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		nic, err := net.InterfaceByIndex(m.nic.Index)
		if err != nil {
			return err
		}
		if nic.Flags&net.FlagRunning != 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s has no link", nic.Name)
		}
	}
}

func setLinkUp(sock, linkIndex int) error {
	var b bytes.Buffer
	writeBinary(&b, unix.IfInfomsg{Index: int32(linkIndex), Flags: unix.IFF_UP, Change: unix.IFF_UP})
	return sendNetlinkRequest(sock, unix.RTM_NEWLINK, 0, b.Bytes())
}

func addAddress(sock, linkIndex int, p netip.Prefix) error {
	ip := p.Addr().AsSlice()
	var b bytes.Buffer
	writeBinary(&b, unix.IfAddrmsg{Family: addressFamily(p.Addr()), Prefixlen: uint8(p.Bits()), Flags: unix.IFA_F_NODAD, Index: uint32(linkIndex)})
	writeAttribute(&b, unix.IFA_LOCAL, ip)
	writeAttribute(&b, unix.IFA_ADDRESS, ip)
	return sendNetlinkRequest(sock, unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, b.Bytes())
}

// addRoute adds a route; an empty destination means the default route. Unless onLink is set, the kernel rejects a gateway that
// no earlier address or route reaches.
func addRoute(sock, linkIndex int, destination string, gateway netip.Addr, onLink bool) error {
	m := unix.RtMsg{Table: unix.RT_TABLE_MAIN, Protocol: unix.RTPROT_STATIC, Type: unix.RTN_UNICAST, Family: unix.AF_INET, Scope: unix.RT_SCOPE_LINK}
	var tail bytes.Buffer
	if destination != "" {
		p, err := netip.ParsePrefix(destination)
		if err != nil {
			return err
		}
		m.Family, m.Dst_len = addressFamily(p.Addr()), uint8(p.Bits())
		writeAttribute(&tail, unix.RTA_DST, p.Masked().Addr().AsSlice())
	}
	if gateway.IsValid() {
		m.Family, m.Scope = addressFamily(gateway), unix.RT_SCOPE_UNIVERSE
		if onLink {
			m.Flags = unix.RTNH_F_ONLINK
		}
		writeAttribute(&tail, unix.RTA_GATEWAY, gateway.AsSlice())
	}
	writeAttribute(&tail, unix.RTA_OIF, binary.LittleEndian.AppendUint32(nil, uint32(linkIndex)))
	var b bytes.Buffer
	writeBinary(&b, m)
	b.Write(tail.Bytes())
	return sendNetlinkRequest(sock, unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, b.Bytes())
}

func addressFamily(a netip.Addr) uint8 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func writeBinary(b *bytes.Buffer, v any) { _ = binary.Write(b, binary.LittleEndian, v) } // cannot fail for fixed-size values in memory

func writeAttribute(b *bytes.Buffer, kind uint16, value []byte) {
	writeBinary(b, unix.RtAttr{Len: uint16(unix.SizeofRtAttr + len(value)), Type: kind})
	b.Write(value)
	b.Write(make([]byte, -len(value)&3))
}

// sendNetlinkRequest sends a request and waits for its acknowledgement.
func sendNetlinkRequest(sock int, kind, flags uint16, body []byte) error {
	var b bytes.Buffer
	writeBinary(&b, unix.NlMsghdr{Len: uint32(unix.SizeofNlMsghdr + len(body)), Type: kind, Flags: unix.NLM_F_REQUEST | unix.NLM_F_ACK | flags, Seq: 1})
	b.Write(body)
	if err := unix.Sendto(sock, b.Bytes(), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	reply := make([]byte, 8192)
	n, _, err := unix.Recvfrom(sock, reply, 0)
	if err != nil {
		return err
	}
	if n < unix.SizeofNlMsghdr+4 {
		return fmt.Errorf("netlink answered with %d bytes", n)
	}
	if code := int32(binary.LittleEndian.Uint32(reply[unix.SizeofNlMsghdr:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

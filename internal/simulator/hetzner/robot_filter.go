package hetzner

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// switchPort is the world.Perimeter of a dedicated server. It judges each packet alone, on the vSwitch too. The old rules hold
// while a change is in process.
type switchPort struct {
	old, next firewall
	now       func() time.Time
}

// packet is what a stateless filter sees.
type packet struct {
	protocol world.Protocol
	ipv6     bool
	from, to netip.AddrPort
	flags    []string // of TCP
}

// Passes implements world.Perimeter.
func (s *switchPort) Passes(flow world.Flow, inbound bool) bool {
	f := &s.next
	if s.now().Before(f.pendingUntil) {
		f = &s.old
	}
	own, forth, back := flow.From.Addr(), f.output, f.input
	if inbound {
		own, forth, back = flow.To.Addr(), f.input, f.output
	}
	if !f.active || own.Is6() && !f.filterIPv6 {
		return true
	}

	request := func(flags ...string) bool {
		return accepts(forth, packet{flow.Protocol, own.Is6(), flow.From, flow.To, flags})
	}
	answer := func(flags ...string) bool {
		return accepts(back, packet{flow.Protocol, own.Is6(), flow.To, flow.From, flags})
	}
	if flow.Protocol != world.TCP {
		return request() && (flow.OneWay || answer())
	}
	return (flow.Established || request("syn") && answer("syn", "ack")) && request("ack") && answer("ack")
}

// accepts applies the first rule that matches, and drops a packet that none matches.
func accepts(rules []firewallRule, p packet) bool {
	i := slices.IndexFunc(rules, func(r firewallRule) bool { return r.matches(p) })
	return i >= 0 && *rules[i].Action == "accept"
}

func (r firewallRule) matches(p packet) bool {
	hasAddr := func(text *string, a netip.Addr) bool { return text == nil || parseNetwork(*text).Contains(a) }
	hasPort := func(text *string, port uint16) bool { return text == nil || parsePorts(*text).contains(port) }
	return (r.IPVersion == nil || (*r.IPVersion == "ipv6") == p.ipv6) && (r.Protocol == nil || *r.Protocol == string(p.protocol)) &&
		hasAddr(r.SrcIP, p.from.Addr()) && hasAddr(r.DstIP, p.to.Addr()) && hasPort(r.SrcPort, p.from.Port()) && hasPort(r.DstPort, p.to.Port()) &&
		(r.TCPFlags == nil || hasFlags(*r.TCPFlags, p.flags))
}

// hasFlags evaluates an expression such as syn|fin or syn&ack.
func hasFlags(expression string, set []string) bool {
	return slices.ContainsFunc(strings.Split(expression, "|"), func(all string) bool {
		return !slices.ContainsFunc(strings.Split(all, "&"), func(flag string) bool { return !slices.Contains(set, flag) })
	})
}

// isValid reports whether Robot takes the rule. A protocol needs an IP version, and only IPv4 can be filtered by address.
func (r firewallRule) isValid() bool {
	isOneOf := func(text *string, values ...string) bool { return text == nil || slices.Contains(values, *text) }
	isNetwork := func(text *string) bool {
		return text == nil || r.IPVersion != nil && *r.IPVersion == "ipv4" && parseNetwork(*text).Addr().Is4()
	}
	isPorts := func(text *string) bool { return text == nil || parsePorts(*text).isValid() }
	areFlags := r.TCPFlags == nil || isOneOf(r.Protocol, "tcp") && !slices.ContainsFunc(strings.Split(strings.ReplaceAll(*r.TCPFlags, "&", "|"), "|"),
		func(flag string) bool { return !isOneOf(&flag, "syn", "fin", "rst", "psh", "urg", "ack") })
	return r.Action != nil && isOneOf(r.Action, "accept", "discard") && isOneOf(r.IPVersion, "ipv4", "ipv6") &&
		isOneOf(r.Protocol, "tcp", "udp", "gre", "icmp", "ipip", "ah", "esp") && (r.Protocol == nil || r.IPVersion != nil) &&
		isNetwork(r.SrcIP) && isNetwork(r.DstIP) && isPorts(r.SrcPort) && isPorts(r.DstPort) && areFlags
}

// parseNetwork parses a network or a single address. Other text gives an invalid prefix.
func parseNetwork(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := netip.ParsePrefix(text)
	return p
}

type portRange struct{ first, last uint16 }

// parsePorts parses 80 or 80-85. Other text gives an invalid range, also the list 80,443, which no API is known to take.
func parsePorts(text string) portRange {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 16)
	last, errLast := strconv.ParseUint(to, 10, 16)
	if errFirst != nil || errLast != nil {
		return portRange{}
	}
	return portRange{uint16(first), uint16(last)}
}

func (r portRange) isValid() bool             { return r.first <= r.last && r.last > 0 }
func (r portRange) contains(port uint16) bool { return r.first <= port && port <= r.last }

package firewall

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Limits of the settings.
const (
	MaxNetworks = 100 // in one list; a Cloud firewall takes no more in a rule
	MaxOwnPorts = 20
	maxRanges   = 20 // of one own port
	maxLineSize = 8 << 10
)

// Words that stand for networks.
const (
	WordEverywhere = "everywhere"
	WordNobody     = "nobody"
	WordCluster    = "cluster" // its nodes and pods
)

// CNIs lists the CNIs whose ports are known.
var CNIs = []string{fleet.Flannel, fleet.Cilium, fleet.Calico}

// presets are the own ports that need only a name.
var presets = map[string]string{"http": "tcp 80", "https": "tcp 443", "web": "tcp 80,443", "nodeports": "tcp+udp 30000-32767"}

// Normalize validates settings and returns them as they are stored and shown.
func Normalize(s fleet.FirewallSettings) (_ fleet.FirewallSettings, err error) {
	if s.CNI != "" && !slices.Contains(CNIs, s.CNI) {
		return s, fleet.Errorf(fleet.Invalid, "the firewall does not support the CNI %.40q", s.CNI).
			WithHint("use %s; or open its ports yourself, as in \"weave: udp 6783-6784 from cluster on all\"", strings.Join(CNIs, ", "))
	}
	if s.Kubernetes, err = normalizeNetworks("the Kubernetes API", s.Kubernetes, WordEverywhere, WordNobody); err != nil {
		return s, err
	}
	if s.Talos, err = normalizeNetworks("the Talos API", s.Talos, WordNobody, WordEverywhere); err != nil {
		return s, err
	}
	if s.Manager, err = normalizeNetworks("the manager", s.Manager, "measured", WordEverywhere); err != nil {
		return s, err
	}

	ports, err := parseOwnPorts(s.Ports)
	s.Ports = nil
	for _, p := range ports {
		s.Ports = append(s.Ports, p.String())
	}
	return s, err
}

// CheckFields returns the name and the error of the first field of s that Normalize rejects.
func CheckFields(s fleet.FirewallSettings) (name string, err error) {
	for _, f := range []struct {
		name  string
		alone fleet.FirewallSettings
	}{
		{"kubernetes", fleet.FirewallSettings{Kubernetes: s.Kubernetes}},
		{"talos", fleet.FirewallSettings{Talos: s.Talos}},
		{"ports", fleet.FirewallSettings{Ports: s.Ports}},
		{"manager", fleet.FirewallSettings{Manager: s.Manager}},
		{"cni", fleet.FirewallSettings{CNI: s.CNI}},
	} {
		if _, err := Normalize(f.alone); err != nil {
			return f.name, err
		}
	}
	return "", nil
}

// normalizeNetworks returns a list of networks and words. The word for an empty list is left out.
func normalizeNetworks(of string, list []string, empty string, words ...string) (out []string, err error) {
	items := splitList(strings.Join(list, ","))
	if len(items) > MaxNetworks {
		return nil, fleet.Errorf(fleet.Invalid, "%d CIDRs for %s; the limit is %d", len(items), of, MaxNetworks).WithHint("use wider CIDRs")
	}
	for _, item := range items {
		if item != empty && !slices.Contains(words, item) {
			if item, err = normalizeNetwork(item); err != nil {
				return nil, fleet.Errorf(fleet.Invalid, "CIDRs for %s: %w", of, err).
					WithHint("%s", cmp.Or(fleet.AdviceOf(err).String(), "use 203.0.113.0/24, 2001:db8::9, "+strings.Join(append(words, empty), " or ")))
			}
		} else if len(items) > 1 && item != WordCluster {
			return nil, fleet.Errorf(fleet.Invalid, "CIDRs for %s: %q cannot be combined with other values", of, item).WithHint("remove one of them")
		}
		if item != empty && !slices.Contains(out, item) {
			out = append(out, item)
		}
	}
	return out, nil
}

func splitList(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return strings.ContainsRune(", \t\r\n\u00a0\ufeff", r) })
}

// normalizeNetwork refuses host bits, because Talos would silently open the whole network.
func normalizeNetwork(text string) (string, error) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" && !a.IsUnspecified() {
		return a.Unmap().String(), nil
	}
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || p.Addr().Is4In6():
		return "", fleet.Errorf(fleet.Invalid, "%.60q is not an IP address or CIDR", text)
	case p != p.Masked():
		return "", fleet.Errorf(fleet.Invalid, "%s may mean one address or a whole network", text).WithHint("use %s or %s", p.Addr(), p.Masked())
	}
	return FormatNetwork(p), nil
}

// FormatNetwork returns a network as people write it: a single address has no prefix length.
func FormatNetwork(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// parseNetworks returns the networks of a normalized list.
func parseNetworks(list []string) (networks []netip.Prefix) {
	for _, item := range list {
		if item == WordEverywhere {
			return Everywhere()
		}
		if a, err := netip.ParseAddr(item); err == nil {
			networks = append(networks, Single(a))
		} else if p, err := netip.ParsePrefix(item); err == nil {
			networks = append(networks, p)
		}
	}
	return networks
}

// ownPort is a parsed entry of FirewallSettings.Ports.
type ownPort struct {
	name     string
	protocol string // tcp, udp or tcp+udp
	ports    []fleet.PortRange
	from     []string // empty: everywhere
	on       string   // "" for workers, "controlplanes" or "all"
}

var ownPortPattern = regexp.MustCompile(`^([^\s:]+)(?:\s*:\s*(tcp\+udp|tcp|udp)[ /]*([-0-9, ]+?))?(?:\s+from\s+(.+?))?(?:\s+on\s+(workers|controlplanes|all))?$`)

const ownPortHint = `use 443, 53/udp or "NAME: tcp 80,443", with "from CIDR,…" or "from cluster", ` +
	`and "on controlplanes" or "on all", if needed; or just http, https, web or nodeports`

// shortPortPattern matches "80", "tcp 443", "53/udp" and "dns: 53/udp", each with optional sources and nodes.
var shortPortPattern = regexp.MustCompile(
	`^(?:([^\s:]+) ?: ?)?(?:(tcp\+udp|tcp|udp)[ /]?)?(\d[-\d, ]*?)(?:/(tcp\+udp|tcp|udp))?( (?:from|on) .*)?$`)

// expandShortPort returns a custom rule in lower case, and gives a short one a protocol and a name: "tcp-80: tcp 80".
func expandShortPort(line string) string {
	line = strings.ToLower(strings.Join(strings.Fields(line), " "))
	m := shortPortPattern.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	name, protocol, ports, rest := m[1], m[2]+m[4], m[3], m[5]
	if name != "" && protocol == "" { // "udp:53" and "80:8080" are not names
		return line
	}
	protocol = cmp.Or(protocol, "tcp")
	name = cmp.Or(name, strings.ReplaceAll(protocol, "+", "-")+"-"+strings.Join(splitList(ports), "-and-"))
	return name + ": " + protocol + " " + ports + rest
}

// PortName returns the name of a custom rule: "web" for "web: tcp 80" and "web from cluster", and "tcp-80" for "80".
func PortName(line string) string {
	name, _, _ := strings.Cut(strings.ReplaceAll(expandShortPort(line), ":", " "), " ")
	return name
}

func parseOwnPorts(lines []string) (all []ownPort, err error) {
	for _, line := range lines {
		if strings.TrimSpace(line) == "" {
			continue
		}
		if len(all) == MaxOwnPorts {
			return nil, fleet.Errorf(fleet.Invalid, "more than %d custom rules", MaxOwnPorts).WithHint(`combine ports in one rule, as in "web: tcp 80,443"`)
		}
		p, err := parseOwnPort(line)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(other ownPort) bool { return other.name == p.name }) {
			return nil, fleet.Errorf(fleet.Invalid, "two custom rules are named %s", p.name).WithHint("rename one of them")
		}
		all = append(all, p)
	}
	return all, nil
}

func parseOwnPort(line string) (p ownPort, err error) {
	if len(line) > maxLineSize {
		return p, fleet.Errorf(fleet.Invalid, "custom rule %.40q… is longer than %d bytes", line, maxLineSize).WithHint("use wider CIDRs")
	}
	m := ownPortPattern.FindStringSubmatch(expandShortPort(line))
	if m != nil && m[2] == "" {
		m[2], m[3], _ = strings.Cut(presets[m[1]], " ")
	}
	if m == nil || m[2] == "" {
		return p, fleet.Errorf(fleet.Invalid, "invalid custom rule %.80q", line).WithHint("%s", ownPortHint)
	}

	p = ownPort{name: m[1], protocol: m[2], on: strings.TrimSuffix(m[5], "workers")}
	if err := fleet.CheckName("port", p.name); err != nil {
		return p, err
	}
	if p.ports, err = parsePortRanges(p.name, m[3]); err != nil {
		return p, err
	}
	p.from, err = normalizeNetworks("port "+p.name, []string{m[4]}, WordEverywhere, WordCluster)
	return p, err
}

func parsePortRanges(name, text string) (all []fleet.PortRange, err error) {
	for _, item := range splitList(text) {
		firstText, lastText, isRange := strings.Cut(item, "-")
		if !isRange {
			lastText = firstText
		}
		first, err1 := strconv.ParseUint(firstText, 10, 16)
		last, err2 := strconv.ParseUint(lastText, 10, 16)
		if err1 != nil || err2 != nil || first == 0 || first > last {
			return nil, fleet.Errorf(fleet.Invalid, "port %s: %.20q is not a port or range", name, item).WithHint("use 1 to 65535, as in 80,443,30000-32767")
		}
		all = append(all, fleet.PortRange{First: uint16(first), Last: uint16(last)})
	}
	if all = MergePorts(all); len(all) == 0 || len(all) > maxRanges {
		return nil, fleet.Errorf(fleet.Invalid, "port %s has %d ports or ranges; it must have 1 to %d", name, len(all), maxRanges).WithHint("%s", ownPortHint)
	}
	return all, nil
}

func (p ownPort) String() string {
	text := p.name + ": " + Service{Protocol: fleet.Protocol(p.protocol), Ports: p.ports}.PortsText()
	if len(p.from) > 0 {
		text += " from " + strings.Join(p.from, ",")
	}
	if p.on != "" {
		text += " on " + p.on
	}
	return text
}

// Summary describes settings in one line, for events.
func Summary(s fleet.FirewallSettings) string {
	if !s.On {
		return "off"
	}
	parts := []string{"on", "Kubernetes API from " + cmp.Or(strings.Join(s.Kubernetes, ","), WordEverywhere), "Talos API from " + strings.Join(append([]string{"the manager"}, s.Talos...), ",")}
	return strings.Join(append(parts, s.Ports...), "; ")
}

// ClosesNodePorts reports whether the firewall is on, and no custom rule opens any node port.
func ClosesNodePorts(s fleet.FirewallSettings) bool {
	rules, _ := parseOwnPorts(s.Ports) // saved settings are valid
	hasNodePort := func(r fleet.PortRange) bool { return r.First <= lastNodePort && r.Last >= firstNodePort }
	return s.On && !slices.ContainsFunc(rules, func(p ownPort) bool { return slices.ContainsFunc(p.ports, hasNodePort) })
}
